"""A bucket's audit trail."""

from __future__ import annotations

from dataclasses import asdict
from importlib import import_module
from types import ModuleType

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.audit import MAX_BACKLOG, MIN_BACKLOG, BucketAudit
from buckets.values import BucketView
from objstore_api.rest.configuration import Change, Json, Storage, part
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call


class AuditSettingsSerializer(Shape):
    target_bucket = serializers.CharField(default="", allow_blank=True)
    target_prefix = Text(default="", allow_blank=True)
    event_target = serializers.CharField(default="", allow_blank=True)
    reads = serializers.BooleanField(default=False)
    denials = serializers.BooleanField(default=False)
    max_backlog = serializers.IntegerField(
        default=MAX_BACKLOG, min_value=MIN_BACKLOG, max_value=MAX_BACKLOG
    )


class AuditTrailSerializer(Shape):
    destination = serializers.CharField()
    folder = serializers.CharField()
    delivered = serializers.IntegerField()
    waiting = serializers.IntegerField()
    last_error = serializers.CharField(allow_blank=True)


class AuditStatusSerializer(Shape):
    trails = AuditTrailSerializer(many=True)


class AuditPeriodSerializer(Shape):
    since = serializers.DateField(required=False, help_text="Earlier records may have expired.")


class AuditVerificationSerializer(Shape):
    intact = serializers.BooleanField()
    records = serializers.IntegerField()
    problems = serializers.ListField(child=serializers.CharField())
    unchecked = serializers.ListField(child=serializers.CharField())


def _audit(name: str) -> ModuleType:
    """Imported at its first use."""
    return import_module(f"objstore_features.audit.{name}")


def _read(bucket: BucketView) -> Json | None:
    settings = bucket.configuration.get(BucketAudit)
    return None if settings is None else dict(AuditSettingsSerializer(settings).data)


def _write(change: Change, given: Json | None = None) -> BucketView:
    settings = None if given is None else BucketAudit(**given)
    configure = _audit("service").configure
    changed: BucketView = call(configure, change.who, change.bucket, settings, change.precondition)
    return changed


part(
    "audit",
    AuditSettingsSerializer,
    Storage(_read, _write, _write),
    "GetBucketLogging",
    title="audit settings",
)


@route("buckets/<str:bucket>/audit/status")
class AuditStatusView(DataView):
    @extend_schema(summary="Show the delivery of an audit trail", responses=AuditStatusSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Count the delivered and waiting records of each destination that the bucket has had."""
        trails = call(_audit("service").trails, self.requester, bucket)
        return Response({"trails": [_audit("status").describe(trail) for trail in trails]})


@route("buckets/<str:bucket>/audit/verification")
class AuditVerificationView(DataView):
    @extend_schema(
        summary="Verify an audit trail",
        parameters=[AuditPeriodSerializer],
        responses=AuditVerificationSerializer,
    )
    def get(self, request: Request, bucket: str) -> Response:
        """Read all delivered files and check their hash chains."""
        trails = call(_audit("service").trails, self.requester, bucket)
        result = _audit("verification").verify(trails, **self.query(AuditPeriodSerializer))
        return Response(asdict(result))
