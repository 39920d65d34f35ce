"""A bucket's website and its access log."""

from __future__ import annotations

from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.access_logging import DATE_SOURCES, BucketLogging
from buckets.configuration.website import MAX_RULES, PROTOCOLS, RoutingRule, Website
from buckets.values import BucketView
from objects.services.access_logs import targets
from objstore_api.rest.configuration import Change, Json, Storage, document, part
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call


def _text(help_text: str | None = None) -> Text:
    return Text(required=False, allow_null=True, allow_blank=True, help_text=help_text)


class RoutingRuleSerializer(Shape):
    prefix = _text()
    error_code = serializers.IntegerField(required=False, allow_null=True)
    host = _text()
    protocol = serializers.ChoiceField(PROTOCOLS, required=False, allow_null=True)
    replace_prefix = _text()
    replace_key = _text()
    status = serializers.IntegerField(required=False, allow_null=True, help_text="Default: 301.")


class WebsiteSerializer(Shape):
    index_document = _text("Such as `index.html`.")
    error_document = _text()
    redirect_host = _text("Redirects every request, instead of serving documents.")
    redirect_protocol = serializers.ChoiceField(PROTOCOLS, required=False, allow_null=True)
    rules = serializers.ListField(
        child=RoutingRuleSerializer(), required=False, max_length=MAX_RULES
    )


class LoggingSerializer(Shape):
    target_bucket = serializers.CharField()
    target_prefix = Text(default="", allow_blank=True)
    partition_by = serializers.ChoiceField(DATE_SOURCES, required=False, allow_null=True)


class LogSourceSerializer(Shape):
    source_bucket = serializers.CharField()
    prefix = Text(default="", allow_blank=True)


def _parse_website(given: Json, bucket: str) -> Website:
    rules = [RoutingRule(**rule) for rule in given.pop("rules", ())]
    return Website(**given, rules=rules)


def _read_logging(bucket: BucketView) -> Json | None:
    settings = bucket.configuration.get(BucketLogging)
    return None if settings is None else dict(LoggingSerializer(settings).data)


def _write_logging(change: Change, settings: BucketLogging | None) -> BucketView:
    return call(targets.configure, change.who, change.bucket, settings, change.precondition)


part(
    "website",
    WebsiteSerializer,
    document(Website, _parse_website, asdict),
    "GetBucketWebsite",
    title="website configuration",
)
part(
    "logging",
    LoggingSerializer,
    Storage(
        _read_logging,
        lambda change, given: _write_logging(change, BucketLogging(**given)),
        lambda change: _write_logging(change, None),
    ),
    "GetBucketLogging",
    title="access log configuration",
)


@route("buckets/<str:bucket>/log-sources")
class LogSourcesView(DataView):
    @extend_schema(
        summary="Accept access logs from another bucket",
        request=LogSourceSerializer,
        responses={204: None},
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Add a statement to this bucket's policy that accepts another bucket's access log."""
        given = self.body(LogSourceSerializer)
        call(targets.accept_source, self.requester, bucket, given["source_bucket"], given["prefix"])
        return Response(status=204)
