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
from core.errors import InvalidArgument, InvalidBucketState
from core.names import check_key
from objects.access import authorization
from objects.metadata.found import Found
from objects.services import buckets
from objects.services.versions import locking as service
from objects.values.client import Client
from objects.values.lock_state import BYPASS, Lock, future_date
from rest import transfers
from rest.configuration import Json, Storage, document, part
from rest.fields import Instant
from rest.object_headers import options_of
from rest.resources.objects import ExistingObjectView, VersionQuery
from rest.router import route
from rest.serializers import Shape
from rest.views import call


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


def _write_lock(found: Found, bucket: BucketView, given: Json) -> None:
    mode, days, years = (given.get(name) for name in ("mode", "days", "years"))
    is_empty = (mode, days, years) == (None, None, None)
    default = None if is_empty else DefaultRetention(mode or "", days, years)
    if given["enabled"]:
        buckets.set_object_lock(found, default)
    elif bucket.object_lock:
        raise InvalidBucketState("Object lock cannot be turned off.", field="enabled")
    elif default is not None:
        raise InvalidArgument("A default retention needs object lock.", field="enabled")


part(
    "encryption",
    EncryptionSerializer,
    document(BucketEncryption, lambda given, _: BucketEncryption(**given), asdict),
    "s3:GetEncryptionConfiguration",
    "s3:PutEncryptionConfiguration",
)
part(
    "object-lock",
    ObjectLockSerializer,
    Storage(_read_lock, _write_lock),
    "s3:GetBucketObjectLockConfiguration",
    "s3:PutBucketObjectLockConfiguration",
)


def _retention(lock: Lock) -> Response:
    shown = {"mode": lock.mode, "retain_until": lock.until}
    return Response(ObjectRetentionSerializer(shown).data)


class _LockView(ExistingObjectView):
    def lock(self, action: str, bucket: str, key: str) -> Lock:
        found, version = self.find(action, bucket, key, has_version_action=False)
        service.require_enabled(found)
        return version.lock

    def look_up(self, bucket: str, key: str, options: list[str]) -> tuple[Found, Client]:
        """For the services, which authorize the change themselves."""
        query = self.query(VersionQuery)
        headers = options_of(transfers.headers_of(self.request), options)
        found = call(
            authorization.look_up, self.credential, bucket, check_key(key), query.get("versionId")
        )
        return found, self.client(headers=headers, query=query)


@route("buckets/<str:bucket>/object-retention/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectRetentionView(_LockView):
    @extend_schema(responses=ObjectRetentionSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read a version's retention."""
        return _retention(self.lock("s3:GetObjectRetention", bucket, key))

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
        call(service.set_retention, *self.look_up(bucket, key, [BYPASS]), key, lock)
        return _retention(lock)


@route("buckets/<str:bucket>/object-legal-hold/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectLegalHoldView(_LockView):
    @extend_schema(responses=LegalHoldSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read a version's legal hold."""
        return Response({"legal_hold": bool(self.lock("s3:GetObjectLegalHold", bucket, key).hold)})

    @extend_schema(request=LegalHoldSerializer, responses=LegalHoldSerializer)
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Place or remove a legal hold."""
        on = self.body(LegalHoldSerializer)["legal_hold"]
        call(service.set_legal_hold, *self.look_up(bucket, key, []), key, on)
        return Response({"legal_hold": on})
