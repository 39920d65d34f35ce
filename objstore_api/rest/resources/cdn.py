"""CDNs, a bucket's attachment to one, and their purges."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.configuration import CONDITIONS, Json, check_conditions, response_with_etag
from objstore_api.rest.fields import AnyCaseChoice, Key
from objstore_api.rest.integrations import (
    ConnectionResultSerializer,
    DependentsSerializer,
    TrialSerializer,
    dependents_response,
)
from objstore_api.rest.pagination import PageQuery, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView, call
from objstore_features.cdn import purges, registry, service
from objstore_features.cdn.models import Attachment, Cdn, Purge
from objstore_features.cdn.origin import MAX_TTL_S


class CdnSettingsSerializer(Shape):
    urls = serializers.ListField(
        child=serializers.CharField(max_length=512),
        required=False,
        max_length=registry.MAX_URLS,
        help_text="Of each Varnish or nginx server; for a provider, another address of its API.",
    )
    secret = serializers.CharField(required=False, help_text="The edge shares it. Never shown.")
    domain = serializers.CharField(
        required=False, allow_blank=True, help_text="Tenants may attach at BUCKET.DOMAIN."
    )
    scheme = AnyCaseChoice(("http", "https"), required=False, help_text="Of public URLs.")
    port = serializers.IntegerField(
        required=False, min_value=0, max_value=65_535, help_text="Of public URLs; 0 if usual."
    )
    tenant = serializers.CharField(required=False, allow_blank=True, help_text="Empty for all.")
    resource_id = serializers.CharField(
        required=False, help_text="The Cloudflare zone, Fastly service or CloudFront distribution."
    )
    purge_by_tag = serializers.BooleanField(
        required=False, help_text="CloudFront invalidates cache tags instead of paths."
    )
    api_token = serializers.CharField(required=False, help_text="Or AWS's secret access key.")
    api_key_id = serializers.CharField(required=False, help_text="AWS's access key id.")


class NewCdnSerializer(CdnSettingsSerializer):
    name = serializers.CharField(max_length=64)
    kind = AnyCaseChoice(Cdn.Kind.values)


class CdnTrialSerializer(TrialSerializer, CdnSettingsSerializer):
    kind = AnyCaseChoice(Cdn.Kind.values, required=False, help_text="Of a new CDN.")


class PurgeBacklogSerializer(Shape):
    queued = serializers.IntegerField(help_text="Purges that are due.")
    lag_s = serializers.FloatField(help_text="Age of the oldest change that is not purged.")
    last_error = Text(allow_blank=True)


class CdnSerializer(PurgeBacklogSerializer):
    name = Text()
    kind = Text()
    urls = serializers.ListField(child=Text())
    resource_id = Text(allow_blank=True)
    purge_by_tag = serializers.BooleanField()
    domain = Text(allow_blank=True)
    scheme = Text()
    port = serializers.IntegerField(allow_null=True)
    tenant = Text(allow_null=True)
    buckets = serializers.IntegerField()

    def to_representation(self, instance: Cdn) -> Json:
        return registry.status(instance)


class RemoveCdnQuery(Shape):
    force = serializers.BooleanField(default=False)


class BucketPurgeSerializer(Shape):
    id = serializers.IntegerField()
    host = Text(allow_blank=True)
    scope = serializers.ChoiceField(Purge.Scope.values)
    path = Text(allow_blank=True, help_text="The key or prefix.")
    reason = Text()
    state = Text(help_text="queued, sent (once, and to be repeated) or done.")
    created = serializers.DateTimeField()
    failures = serializers.IntegerField()


class CdnPurgeSerializer(BucketPurgeSerializer):
    url_index = serializers.IntegerField(help_text="Which of the CDN's URLs it is for, from 0.")
    last_error = Text(allow_blank=True)


class AttachmentSerializer(Shape):
    cdn = serializers.CharField(max_length=64)
    host = serializers.CharField(
        default="", allow_blank=True, help_text="Default: BUCKET.DOMAIN. Operators choose others."
    )
    ttl_s = serializers.IntegerField(
        default=service.DEFAULT_TTL_S,
        min_value=0,
        max_value=MAX_TTL_S,
        help_text="How long the CDN keeps objects that have no Cache-Control.",
    )
    url = serializers.CharField(required=False, help_text="Of the bucket. Ignored in a request.")


class NewPurgeSerializer(Shape):
    keys = serializers.ListField(child=Key(), required=False, min_length=1)
    prefixes = serializers.ListField(child=Key(), required=False, min_length=1)


@route("cdns")
class CdnListView(ApiView):
    @extend_schema(summary="List CDNs", parameters=[PageQuery], responses=page_of(CdnSerializer))
    def get(self, request: Request) -> Response:
        """The CDNs, with their backlog of purges."""
        return paginate(Cdn.objects.all(), CdnSerializer, self.query(PageQuery), "name")

    @extend_schema(request=NewCdnSerializer, responses={201: CdnSerializer})
    def post(self, request: Request) -> Response:
        """Register a CDN."""
        given = self.body(NewCdnSerializer)
        name = given.pop("name")
        cdn = registry.add(name, registry.Definition(**given), actor=self.identity.actor)
        return Response(registry.status(cdn), status=201)


@route("cdns/<str:name>")
class CdnView(ApiView):
    @extend_schema(summary="Describe a CDN", responses=CdnSerializer)
    def get(self, request: Request, name: str) -> Response:
        """One CDN, with its backlog of purges."""
        return Response(registry.status(registry.find(name)))

    @extend_schema(summary="Change a CDN", request=CdnSettingsSerializer, responses=CdnSerializer)
    def patch(self, request: Request, name: str) -> Response:
        """Change the given settings, and retry waiting purges at once."""
        given = registry.Definition(**self.body(CdnSettingsSerializer))
        return Response(registry.status(registry.update(name, given, actor=self.identity.actor)))

    @extend_schema(parameters=[RemoveCdnQuery], responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Remove a CDN. `force` is needed while it has buckets or unsent purges."""
        registry.remove(name, **self.query(RemoveCdnQuery), actor=self.identity.actor)
        return Response(status=204)


@route("cdns/<str:name>/test")
class CdnTestView(ApiView):
    @extend_schema(summary="Test a CDN", request=None, responses={204: None})
    def post(self, request: Request, name: str) -> Response:
        """Send a harmless purge now."""
        registry.send_test(name)
        return Response(status=204)


@route("cdns/<str:name>/dependents")
class CdnDependentsView(ApiView):
    @extend_schema(summary="List what depends on a CDN", responses=DependentsSerializer)
    def get(self, request: Request, name: str) -> Response:
        """What its removal would affect, and what prevents that."""
        return dependents_response(registry.dependents(registry.find(name)))


@route("connection-tests/cdns")
class CdnTrialView(ApiView):
    @extend_schema(
        summary="Test a CDN's settings",
        request=CdnTrialSerializer,
        responses=ConnectionResultSerializer,
    )
    def post(self, request: Request) -> Response:
        """Send a harmless purge to each URL from the console's host. Nothing is saved."""
        given = self.body(CdnTrialSerializer)
        existing = given.pop("existing")
        definition = registry.Definition(**given)
        warnings = registry.test_settings(existing, definition, actor=self.identity.actor)
        return Response({"detail": registry.describe_test(warnings)})


@route("cdns/<str:name>/purges")
class CdnPurgeListView(ApiView):
    @extend_schema(
        summary="List a CDN's purges", parameters=[PageQuery], responses=page_of(CdnPurgeSerializer)
    )
    def get(self, request: Request, name: str) -> Response:
        """The CDN's waiting and recent purges, newest first."""
        rows = registry.find(name).purges.all()
        return paginate(rows, CdnPurgeSerializer, self.query(PageQuery), "-id")

    @extend_schema(request=None, responses={202: None})
    def post(self, request: Request, name: str) -> Response:
        """Purge all that the CDN has from this store."""
        self.body(Shape)
        registry.purge_everything(name, actor=self.identity.actor)
        return Response(status=202)


@route("buckets/<str:bucket>/cdn")
class BucketCdnView(DataView):
    @extend_schema(responses=AttachmentSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Read the bucket's attachment to a CDN, with its ETag."""
        return response_with_etag(service.describe(call(service.get, self.requester, bucket)))

    @extend_schema(
        request=AttachmentSerializer, responses=AttachmentSerializer, parameters=CONDITIONS
    )
    def put(self, request: Request, bucket: str) -> Response:
        """Attach the bucket to a CDN, or change its attachment."""
        given = self.body(AttachmentSerializer)
        given.pop("url", None)
        saved = call(service.attach, self.requester, bucket, precondition=self._check, **given)
        return response_with_etag(service.describe(saved))

    @extend_schema(responses={204: None}, parameters=CONDITIONS)
    def delete(self, request: Request, bucket: str) -> Response:
        """Detach the bucket, and purge it from the CDN."""
        call(service.detach, self.requester, bucket, self._check)
        return Response(status=204)

    def _check(self, stored: Attachment | None) -> None:
        check_conditions(self.request, None if stored is None else service.describe(stored))


@route("buckets/<str:bucket>/cdn/status")
class BucketCdnStatusView(DataView):
    @extend_schema(summary="Show a bucket's purge backlog", responses=PurgeBacklogSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """The bucket's backlog of purges. Only operators see an error's details."""
        attachment = call(service.get, self.requester, bucket)
        backlog = purges.backlog(cdn=attachment.cdn, bucket_id=attachment.bucket_id)
        if backlog["last_error"] and not self.identity.is_operator:
            backlog["last_error"] = "The CDN does not accept purges. An operator can see why."
        return Response(backlog)


@route("buckets/<str:bucket>/cdn/purges")
class BucketPurgeListView(DataView):
    @extend_schema(
        summary="List a bucket's CDN purges",
        parameters=[PageQuery],
        responses=page_of(BucketPurgeSerializer),
    )
    def get(self, request: Request, bucket: str) -> Response:
        """The bucket's waiting and recent purges, newest first; one for each edge server."""
        rows = Purge.objects.filter(bucket_id=call(service.get, self.requester, bucket).bucket_id)
        return paginate(rows, BucketPurgeSerializer, self.query(PageQuery), "-id")

    @extend_schema(
        summary="Purge a bucket's objects from its CDN",
        request=NewPurgeSerializer,
        responses={202: None},
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Purge keys and prefixes, or the whole bucket if the body names none."""
        call(service.purge, self.requester, bucket, **self.body(NewPurgeSerializer))
        return Response(status=202)
