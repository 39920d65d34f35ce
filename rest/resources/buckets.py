"""Listing, creating and deleting buckets."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.access import OWNERSHIPS, OwnershipControls
from buckets.configuration.acl import CANNED, Acl
from buckets.configuration.document import Document
from buckets.configuration.tags import BucketTags
from buckets.models import FAST, STRICT, Bucket
from core.config import config
from core.errors import InvalidLocationConstraint
from core.names import check_bucket_name
from objects.services import buckets
from objects.services.versions.locking import authorize_locked_bucket
from rest.pagination import PageQuery, page_of, paginate
from rest.router import route
from rest.serializers import Shape, Text
from rest.views import DataView
from tenants.models import Role

_S3_HEADERS = {"acl": "x-amz-acl", "ownership": "x-amz-object-ownership"}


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
        caller = self.authorize("s3:ListAllMyBuckets", None).caller
        assert caller is not None
        rows = Bucket.objects.filter(tenant_id=caller.tenant_id, name__startswith=query["prefix"])
        return paginate(rows, BucketSerializer, query, "name")


@route("buckets/<str:bucket>")
class BucketView(DataView):
    @extend_schema(responses=BucketSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Describe a bucket."""
        return Response(BucketSerializer(self.authorize("s3:ListBucket", bucket).bucket).data)

    @extend_schema(
        request=NewBucketSerializer, responses={200: BucketSerializer, 201: BucketSerializer}
    )
    def put(self, request: Request, bucket: str) -> Response:
        """Create a bucket. Repeating the request changes nothing and returns 200."""
        check_bucket_name(bucket)
        given = self.body(NewBucketSerializer)
        if given.get("region") not in (None, config().s3.region):
            raise InvalidLocationConstraint(f"The region is {config().s3.region}.", field="region")
        storage = {name: given[name] for name in given.keys() & {"storage_policy", "ack"}}
        if storage:
            self.identity.require(Role.OPERATOR)
        headers = {header: given[name] for name, header in _S3_HEADERS.items() if name in given}
        client = self.client(headers=headers)
        found = self.authorize("s3:CreateBucket", bucket, client=client, tags=given.get("tags"))
        documents: list[Document] = []
        if "acl" in given:
            documents.append(Acl.from_canned(given["acl"]))
        if "ownership" in given:
            documents.append(OwnershipControls(given["ownership"]))
        if given.get("tags"):
            documents.append(BucketTags(given["tags"]))
        if given["object_lock"]:
            authorize_locked_bucket(found, client)
        created = buckets.create(found, documents, object_lock=given["object_lock"], **storage)
        return Response(BucketSerializer(created).data, status=200 if found.bucket else 201)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, bucket: str) -> Response:
        """Delete an empty bucket."""
        buckets.delete(self.authorize("s3:DeleteBucket", bucket))
        return Response(status=204)
