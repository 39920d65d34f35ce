"""Listing, creating and deleting buckets."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.access import OWNERSHIPS
from buckets.configuration.acl import CANNED, Acl
from buckets.models import FAST, STRICT
from objects.services import buckets
from objstore_api.rest.pagination import PageQuery, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidLocationConstraint
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants.models import Role


class BucketSerializer(Shape):
    id = serializers.UUIDField()
    name = serializers.CharField()
    region = serializers.CharField()
    created = serializers.DateTimeField()


class NewBucketSerializer(Shape):
    region = serializers.CharField(required=False)
    acl = serializers.ChoiceField(list(CANNED), required=False)
    ownership = serializers.ChoiceField(OWNERSHIPS, required=False)
    tags = serializers.DictField(child=Text(allow_blank=True), required=False)
    object_lock = serializers.BooleanField(default=False, help_text="Also enables versioning.")
    storage_policy = serializers.CharField(
        required=False, max_length=48, help_text="For operators."
    )
    ack = serializers.ChoiceField([FAST, STRICT], required=False, help_text="For operators.")


class BucketQuery(PageQuery):
    prefix = Text(default="", allow_blank=True)


@route("buckets")
class BucketListView(DataView):
    @extend_schema(parameters=[BucketQuery], responses=page_of(BucketSerializer))
    def get(self, request: Request) -> Response:
        """List the tenant's buckets by name."""
        query = self.query(BucketQuery)
        rows = call(buckets.own_rows, self.requester).filter(name__startswith=query["prefix"])
        return paginate(rows, BucketSerializer, query, "name")


@route("buckets/<str:bucket>")
class BucketView(DataView):
    @extend_schema(responses=BucketSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Describe a bucket."""
        return Response(BucketSerializer(call(buckets.get, self.requester, bucket)).data)

    @extend_schema(
        request=NewBucketSerializer, responses={200: BucketSerializer, 201: BucketSerializer}
    )
    def put(self, request: Request, bucket: str) -> Response:
        """Create a bucket. Repeating the request changes nothing and returns 200."""
        check_bucket_name(bucket)
        given = self.body(NewBucketSerializer)
        if given.get("region") not in (None, config().s3.region):
            raise InvalidLocationConstraint(buckets.regions_sentence(), field="region")
        if given.keys() & {"storage_policy", "ack"}:
            self.identity.require(Role.OPERATOR)
        acl = Acl.from_canned(given.pop("acl")) if "acl" in given else None
        wanted = buckets.NewBucket(acl=acl, location=given.pop("region", None), **given)
        created, is_new = call(buckets.create, self.requester, bucket, wanted)
        return Response(BucketSerializer(created).data, status=201 if is_new else 200)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, bucket: str) -> Response:
        """Delete an empty bucket."""
        call(buckets.delete, self.requester, bucket)
        return Response(status=204)
