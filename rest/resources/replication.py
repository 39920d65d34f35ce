"""A bucket's replication rules, their lag, and the comparison of both sides."""

from __future__ import annotations

from django.db.models import QuerySet
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.replication import MAX_RULES, ReplicationConfiguration, ReplicationRule
from buckets.values import BucketView
from replication import links
from replication.models import Link
from rest.configuration import Json, Storage, part
from rest.pagination import PageQuery, page_of, paginate
from rest.router import route
from rest.serializers import Shape, Text
from rest.views import ApiView, DataView


class ReplicationRuleSerializer(Shape):
    id = Text(required=False, allow_blank=True)
    destination = serializers.CharField(
        help_text="`arn:objstore:s3:REMOTE::BUCKET` or `arn:aws:s3:::BUCKET`."
    )
    enabled = serializers.BooleanField(default=True)
    priority = serializers.IntegerField(required=False, allow_null=True, min_value=0)
    prefix = Text(required=False, allow_null=True, allow_blank=True)
    tags = serializers.DictField(child=Text(allow_blank=True), required=False)
    storage_class = serializers.CharField(required=False, allow_null=True)
    kms_key_id = serializers.CharField(
        required=False, allow_null=True, help_text="The destination's key for SSE-KMS objects."
    )
    delete_markers = serializers.BooleanField(default=False)
    version_deletes = serializers.BooleanField(default=False)
    existing_objects = serializers.BooleanField(default=False)


class ReplicationSerializer(Shape):
    rules = serializers.ListField(
        child=ReplicationRuleSerializer(), min_length=1, max_length=MAX_RULES
    )


class LinkSerializer(Shape):
    bucket = Text()
    destination = Text()
    lag_s = serializers.FloatField()
    pending_objects = serializers.IntegerField()
    pending_bytes = serializers.IntegerField()
    failed_objects = serializers.IntegerField()
    last_error = Text(allow_blank=True)
    report = serializers.JSONField(allow_null=True, help_text="Of the last comparison.")

    def to_representation(self, instance: Link) -> Json:
        return links.status(instance) | {"report": instance.report}


class FailedTransferSerializer(Shape):
    destination = Text(source="link.destination")
    action = Text()
    key = Text()
    attempts = serializers.IntegerField()
    last_error = Text()


class ComparisonSerializer(Shape):
    repair = serializers.BooleanField(default=False)
    everything = serializers.BooleanField(
        default=False, help_text="Include replicas and older objects."
    )
    jobs = serializers.ListField(child=serializers.UUIDField(), read_only=True)


def _parse(given: Json) -> ReplicationConfiguration:
    return ReplicationConfiguration([ReplicationRule(**rule) for rule in given["rules"]])


def _read(bucket: BucketView) -> Json | None:
    rules = bucket.configuration.get(ReplicationConfiguration)
    return None if rules is None else ReplicationSerializer(rules).data


part(
    "replication",
    ReplicationSerializer,
    Storage(
        _read,
        lambda found, _, given: links.configure(found, _parse(given)),
        lambda found: links.configure(found, None),
    ),
    "s3:GetReplicationConfiguration",
    "s3:PutReplicationConfiguration",
    check=lambda found, client, _, given: links.check(found, client, _parse(given)),
)


def _links(
    view: DataView, bucket: str, action: str = "s3:GetReplicationConfiguration"
) -> QuerySet[Link]:
    view.authorize(action, bucket)
    found = view.authorize("s3:ListBucketVersions", bucket)  # reports and failures name keys
    assert found.bucket is not None
    return links.all_links().filter(bucket_id=found.bucket.id)


@route("replication-links")
class LinkListView(ApiView):
    @extend_schema(parameters=[PageQuery], responses=page_of(LinkSerializer))
    def get(self, request: Request) -> Response:
        """The lag of every bucket's destinations."""
        return paginate(links.all_links(), LinkSerializer, self.query(PageQuery))


@route("buckets/<str:bucket>/replication/status")
class ReplicationStatusView(DataView):
    @extend_schema(parameters=[PageQuery], responses=page_of(LinkSerializer))
    def get(self, request: Request, bucket: str) -> Response:
        """The lag and the last comparison of each destination."""
        return paginate(_links(self, bucket), LinkSerializer, self.query(PageQuery))


@route("buckets/<str:bucket>/replication/failures")
class ReplicationFailureListView(DataView):
    @extend_schema(parameters=[PageQuery], responses=page_of(FailedTransferSerializer))
    def get(self, request: Request, bucket: str) -> Response:
        """The changes that a destination has refused or not answered. They are retried."""
        failing = links.failures(_links(self, bucket))
        return paginate(failing, FailedTransferSerializer, self.query(PageQuery))


@route("buckets/<str:bucket>/replication/verify")
class ReplicationVerifyView(DataView):
    @extend_schema(request=ComparisonSerializer, responses={202: ComparisonSerializer})
    def post(self, request: Request, bucket: str) -> Response:
        """Compare the bucket with each destination. The reports appear in its status."""
        found = _links(self, bucket, "s3:PutReplicationConfiguration")
        given = self.body(ComparisonSerializer)
        jobs = [links.verify(link, **given, actor=self.identity.actor).id for link in found]
        return Response({**given, "jobs": jobs}, status=202)
