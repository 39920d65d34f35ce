"""A bucket's replication rules, their lag, and the comparison of both sides."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.replication import MAX_RULES, ReplicationConfiguration, ReplicationRule
from objstore_api.rest.configuration import CONDITIONS, Json, check_conditions, response_with_etag
from objstore_api.rest.pagination import PageQuery, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView, call
from objstore_features.replication.configuration import bucket_links, rules
from objstore_features.replication.models import Link
from objstore_features.replication.transfers import links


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
    replica_modifications = serializers.BooleanField(
        default=None, allow_null=True, help_text="False keeps changes of replicas here."
    )
    owner_override = serializers.BooleanField(default=False, help_text="Replicas get no ACL.")
    account = serializers.CharField(required=False, allow_null=True)
    metrics = serializers.BooleanField(default=None, allow_null=True)
    metrics_minutes = serializers.IntegerField(required=False, allow_null=True)
    replication_time = serializers.BooleanField(default=None, allow_null=True)
    replication_time_minutes = serializers.IntegerField(required=False, allow_null=True)


class ReplicationSerializer(Shape):
    rules = serializers.ListField(
        child=ReplicationRuleSerializer(), min_length=1, max_length=MAX_RULES
    )
    role = Text(
        default="",
        allow_blank=True,
        help_text="The ARN of the role that the rules run as. Default: whoever saves them.",
    )


class LinkSerializer(Shape):
    bucket = Text()
    destination = Text()
    lag_s = serializers.FloatField()
    pending_objects = serializers.IntegerField()
    pending_bytes = serializers.IntegerField()
    failed_objects = serializers.IntegerField()
    last_error = Text(allow_blank=True)
    runs_as = Text(help_text="The ARN of the rules' principal, `anonymous` or `deleted`.")
    report = serializers.JSONField(allow_null=True, help_text="Of the last comparison.")

    def to_representation(self, instance: Link) -> Json:
        return links.describe(instance) | {"report": links.report(instance)}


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
    undelete = serializers.BooleanField(
        required=False,
        help_text="With `repair` and `everything`, send replicas that the destination deleted too.",
    )
    jobs = serializers.ListField(child=serializers.UUIDField(), read_only=True)


def _shown(stored: ReplicationConfiguration | None) -> Json | None:
    return None if stored is None else ReplicationSerializer(stored).data


def _precondition(request: Request) -> rules.Precondition:
    return lambda current: check_conditions(request, _shown(current))


@route("buckets/<str:bucket>/replication")
class BucketReplicationView(DataView):
    @extend_schema(responses=ReplicationSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Read the replication rules, with their ETag."""
        return response_with_etag(_shown(call(rules.get, self.requester, bucket)))

    @extend_schema(
        request=ReplicationSerializer, responses=ReplicationSerializer, parameters=CONDITIONS
    )
    def put(self, request: Request, bucket: str) -> Response:
        """Replace the replication rules."""
        given = self.body(ReplicationSerializer)
        listed = [ReplicationRule(**rule) for rule in given["rules"]]
        wanted = ReplicationConfiguration(listed, given["role"])
        call(rules.put, self.requester, bucket, wanted, _precondition(request))
        return response_with_etag(_shown(wanted))

    @extend_schema(responses={204: None}, parameters=CONDITIONS)
    def delete(self, request: Request, bucket: str) -> Response:
        """Remove the replication rules and their backlog."""
        call(rules.delete, self.requester, bucket, _precondition(request))
        return Response(status=204)


@route("replication-links")
class LinkListView(ApiView):
    @extend_schema(
        summary="List replication links", parameters=[PageQuery], responses=page_of(LinkSerializer)
    )
    def get(self, request: Request) -> Response:
        """The lag of every bucket's destinations."""
        return paginate(links.all_links(), LinkSerializer, self.query(PageQuery))


@route("buckets/<str:bucket>/replication/status")
class ReplicationStatusView(DataView):
    @extend_schema(
        summary="Show a bucket's replication status",
        parameters=[PageQuery],
        responses=page_of(LinkSerializer),
    )
    def get(self, request: Request, bucket: str) -> Response:
        """The lag and the last comparison of each destination."""
        return paginate(
            call(bucket_links.of_bucket, self.requester, bucket),
            LinkSerializer,
            self.query(PageQuery),
        )


@route("buckets/<str:bucket>/replication/failures")
class ReplicationFailureListView(DataView):
    @extend_schema(
        summary="List a bucket's replication failures",
        parameters=[PageQuery],
        responses=page_of(FailedTransferSerializer),
    )
    def get(self, request: Request, bucket: str) -> Response:
        """The changes that a destination has refused or not answered. They are retried."""
        failing = links.failures(call(bucket_links.of_bucket, self.requester, bucket))
        return paginate(failing, FailedTransferSerializer, self.query(PageQuery))


@route("buckets/<str:bucket>/replication/verify")
class ReplicationVerifyView(DataView):
    @extend_schema(request=ComparisonSerializer, responses={202: ComparisonSerializer})
    def post(self, request: Request, bucket: str) -> Response:
        """Compare the bucket with each destination. The reports appear in its status."""
        given = self.body(ComparisonSerializer)
        jobs = [job.id for job in call(bucket_links.verify_bucket, self.requester, bucket, **given)]
        return Response({**given, "jobs": jobs}, status=202)
