"""A bucket's default encryption and object lock, and the retention and legal hold of an object."""

from __future__ import annotations

from dataclasses import asdict

from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.encryption import ALGORITHMS, BucketEncryption
from buckets.configuration.object_lock import MODES, DefaultRetention
from buckets.values import BucketView
from objects.services import buckets
from objects.services.versions import locking as service
from objects.values.lock_state import BYPASS, Lock, future_date
from objstore_api.rest import transfers
from objstore_api.rest.configuration import Change, Json, Storage, document, part
from objstore_api.rest.fields import Instant
from objstore_api.rest.object_headers import bypasses_governance, options_of
from objstore_api.rest.resources.objects import VersionedView, VersionQuery
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import call
from objstore_core.base.errors import InvalidArgument


class EncryptionSerializer(Shape):
    algorithm = serializers.ChoiceField(ALGORITHMS, required=False, allow_null=True)
    key_id = serializers.CharField(required=False, allow_null=True, help_text="For `aws:kms`.")
    bucket_key = serializers.BooleanField(required=False, allow_null=True)
    block_customer_keys = serializers.BooleanField(
        required=False, allow_null=True, help_text="Refuse writes with SSE-C."
    )


class ObjectLockSerializer(Shape):
    enabled = serializers.BooleanField(help_text="Cannot be turned off again.")
    mode = serializers.ChoiceField(
        MODES, required=False, allow_null=True, help_text="Of the default retention."
    )
    days = serializers.IntegerField(required=False, allow_null=True)
    years = serializers.IntegerField(required=False, allow_null=True)


class ObjectRetentionSerializer(Shape):
    mode = serializers.ChoiceField(MODES, allow_null=True)
    retain_until = Instant(allow_null=True, help_text="Both null: no retention.")


class LegalHoldSerializer(Shape):
    legal_hold = serializers.BooleanField()


def _read_lock(bucket: BucketView) -> Json:
    default = bucket.configuration.get(DefaultRetention)
    values = asdict(default) if default else dict.fromkeys(("mode", "days", "years"))
    return {"enabled": bucket.object_lock, **values}


def _write_lock(change: Change, given: Json) -> BucketView:
    mode, days, years = (given.get(name) for name in ("mode", "days", "years"))
    is_empty = (mode, days, years) == (None, None, None)
    return call(
        buckets.set_object_lock,
        change.who,
        change.bucket,
        None if is_empty else DefaultRetention(mode or "", days, years),
        change.precondition,
        enabled=given["enabled"],
    )


part(
    "encryption",
    EncryptionSerializer,
    document(BucketEncryption, lambda given, _: BucketEncryption(**given), asdict),
    "GetBucketEncryption",
    title="default encryption",
)
part(
    "object-lock",
    ObjectLockSerializer,
    Storage(_read_lock, _write_lock),
    "GetObjectLockConfiguration",
    title="object lock configuration",
)


def _retention(lock: Lock) -> Response:
    shown = {"mode": lock.mode, "retain_until": lock.until}
    return Response(ObjectRetentionSerializer(shown).data)


@route("buckets/<str:bucket>/object-retention/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectRetentionView(VersionedView):
    @extend_schema(responses=ObjectRetentionSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read a version's retention."""
        return _retention(call(service.get_retention, self.requester, bucket, key, self.version_id))

    @extend_schema(
        parameters=[OpenApiParameter(BYPASS, location="header")],
        request=ObjectRetentionSerializer,
        responses=ObjectRetentionSerializer,
    )
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Set or extend a version's retention. Weakening governance retention needs the bypass."""
        given = self.body(ObjectRetentionSerializer)
        mode, until = given["mode"], given["retain_until"]
        if (mode is None) != (until is None):
            raise InvalidArgument("Give both a mode and a date, or neither.", field="retain_until")
        lock = Lock(mode, until and future_date(until))
        bypass = bypasses_governance(options_of(transfers.headers_of(request), [BYPASS]))
        call(
            service.set_retention,
            self.requester,
            bucket,
            key,
            self.version_id,
            lock,
            bypass_governance=bypass,
        )
        return _retention(lock)


@route("buckets/<str:bucket>/object-legal-hold/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectLegalHoldView(VersionedView):
    @extend_schema(responses=LegalHoldSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read a version's legal hold."""
        hold = call(service.get_legal_hold, self.requester, bucket, key, self.version_id)
        return Response({"legal_hold": bool(hold)})

    @extend_schema(request=LegalHoldSerializer, responses=LegalHoldSerializer)
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Place or remove a legal hold."""
        on = self.body(LegalHoldSerializer)["legal_hold"]
        options_of(transfers.headers_of(request), [])
        call(service.set_legal_hold, self.requester, bucket, key, self.version_id, on)
        return Response({"legal_hold": on})
