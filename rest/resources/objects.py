"""One object: its body, its tags and its ACL."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from django.http import HttpResponse, JsonResponse
from django.http.response import HttpResponseBase
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.grantees import describe_acl
from core import clock
from core.io.streams import Body
from core.ranges import content_range, parse_range
from objects.access import authorization
from objects.access.absence import absence_error
from objects.access.ownership import effective_acl, foreign_owner
from objects.encryption.data_keys import check_customer_key
from objects.metadata.found import Found, VersionView
from objects.services.listings import history
from objects.services.versions import delete, read, tagging, write
from objects.services.versions.locking import authorize_bypass, visible_lock
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values.conditions import READ_HEADERS, judge_read, still_applies
from objects.values.draft import Conditions
from objects.values.lock_state import BYPASS
from objects.values.validation import check_object
from rest import transfers
from rest.acls import AclSerializer, acl_headers, parse_acl, render_acl
from rest.fields import Instant
from rest.object_headers import PUT_OPTIONS, cache_headers, describe, draft_of, options_of
from rest.router import route
from rest.serializers import Shape, TagsSerializer, Text
from rest.views import DataView, call


class VersionQuery(Shape):
    versionId = serializers.CharField(required=False)


class ReadQuery(VersionQuery):
    at = Instant(required=False, help_text="Read the version that was current at this time.")

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if "at" in attrs and "versionId" in attrs:
            raise serializers.ValidationError({"at": "Not allowed together with versionId."})
        return attrs


class StoredObjectSerializer(Shape):
    bucket = serializers.CharField()
    key = Text()
    size = serializers.IntegerField()
    etag = serializers.CharField()
    version_id = serializers.CharField(allow_null=True)
    last_modified = serializers.DateTimeField()


def _headers(*names: str) -> list[OpenApiParameter]:
    return [OpenApiParameter(name, location="header") for name in sorted(names)]


_READ_PARAMETERS: list[Any] = [
    ReadQuery,
    *_headers("range", "if-range", *READ_HEADERS, *sse.CUSTOMER),
]


class ExistingObjectView(DataView):
    def find(
        self,
        action: str,
        bucket: str,
        key: str,
        *,
        headers: Mapping[str, str] | None = None,
        tags: Mapping[str, str] | None = None,
        has_version_action: bool = True,
    ) -> tuple[Found, VersionView]:
        """Authorize an action on the version that the query selects, which must exist."""
        query = self.query(ReadQuery if action == "s3:GetObject" else VersionQuery)
        if at := query.pop("at", None):
            query["versionId"] = call(history.version_id_at, self.requester, bucket, key, at)
        version_id = query.get("versionId")
        client = self.client(headers=headers, query=query)
        found = self.authorize(
            action.replace("Object", "ObjectVersion")
            if version_id and has_version_action
            else action,
            bucket,
            key,
            version_id=version_id,
            wants_version=True,
            client=client,
            tags=tags,
        )
        if found.version is None or found.version.is_marker:
            raise absence_error(found, client, str(self.request.method), key)
        return found, found.version


@route("buckets/<str:bucket>/objects/<key:key>")
class ObjectView(ExistingObjectView):
    streams_body = True

    @extend_schema(
        parameters=_READ_PARAMETERS, responses={(200, "*/*"): bytes, (206, "*/*"): bytes, 304: None}
    )
    def get(self, request: Request, bucket: str, key: str) -> HttpResponseBase:
        """Download an object or a range of it. HEAD returns only the headers."""
        sent = transfers.headers_of(request)
        conditions = {name: sent[name] for name in sent.keys() & {*READ_HEADERS, *sse.CUSTOMER}}
        found, version = self.find("s3:GetObject", bucket, key, headers=conditions)
        client = self.client(headers=conditions)
        customer_key = sse.customer_key(client)
        check_customer_key(version.encryption, customer_key)
        etag, modified = version.etag, version.last_modified
        repeated = tuple(cache_headers(version).items())
        judge_read(sent, etag=etag, last_modified=modified, now=clock.now(), repeated=repeated)
        status, headers, part = 200, describe(version), None
        headers |= sse.describe(version.encryption, customer_key)
        headers |= visible_lock(found, client).headers()
        if still_applies(sent.get("if-range", f'"{etag}"'), etag=etag, last_modified=modified):
            part = parse_range(sent.get("range"), version.size)
        if part is not None:
            status = 206
            headers["content-range"] = content_range(part, version.size)
            headers["content-length"] = str(len(part))
        if request.method == "HEAD":
            return HttpResponse(status=status, headers=headers)
        reading = call(read.open, found, part, customer_key)
        if reading.whole is not None:
            return HttpResponse(bytes(reading.whole), status=status, headers=headers)
        return transfers.Download(reading, status=status, headers=headers)

    @extend_schema(
        parameters=_headers("content-md5", *PUT_OPTIONS),
        request={"application/octet-stream": bytes},
        responses=StoredObjectSerializer,
    )
    def put(self, request: Request, bucket: str, key: str) -> HttpResponse:
        """Store the request's body. `x-amz-meta-NAME` headers become the object's metadata."""
        self.query(Shape)
        sent = transfers.headers_of(request)
        client = self.client(headers=options_of(sent, PUT_OPTIONS))
        draft = draft_of(sent, client)
        found = self.authorize("s3:PutObject", bucket, key, client=client, tags=draft.tags)
        authorization.require_for_draft(found, client, key, draft)
        check_object(key, draft)

        async def store_body(store: Store, body: Body) -> HttpResponse:
            written = await write.put(store, found, key, body, draft)
            stored = {"bucket": bucket, "key": key, "size": body.length, **asdict(written)}
            headers = {"ETag": f'"{written.etag}"'}
            headers |= sse.describe(written.encryption, draft.customer_key)
            return JsonResponse(StoredObjectSerializer(stored).data, headers=headers)

        return transfers.receive(request, store_body, self.logged)

    @extend_schema(parameters=[VersionQuery, *_headers("if-match", BYPASS)], responses={204: None})
    def delete(self, request: Request, bucket: str, key: str) -> Response:
        """Delete an object, or one of its versions for good."""
        version_id = self.query(VersionQuery).get("versionId")
        options = options_of(transfers.headers_of(request), ["if-match", BYPASS])
        action = "s3:DeleteObjectVersion" if version_id else "s3:DeleteObject"
        client = self.client(headers=options)
        found = self.authorize(action, bucket, key, version_id=version_id, client=client)
        conditions = Conditions(if_match=options.get("if-match"))
        bypass = version_id is not None and authorize_bypass(found, client, key)
        deleted = call(delete.delete, found, key, version_id, conditions, bypass_governance=bypass)
        headers = {"x-amz-delete-marker": "true"} if deleted.is_marker else {}
        if deleted.version_id:
            headers["x-amz-version-id"] = deleted.version_id
        return Response(status=204, headers=headers)


@route("buckets/<str:bucket>/object-tags/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectTagsView(ExistingObjectView):
    @extend_schema(responses=TagsSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read an object's tags."""
        _, version = self.find("s3:GetObjectTagging", bucket, key)
        return Response({"tags": version.tags})

    @extend_schema(request=TagsSerializer, responses=TagsSerializer)
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Replace an object's tags."""
        tags = self.body(TagsSerializer)["tags"]
        found, _ = self.find("s3:PutObjectTagging", bucket, key, tags=tags)
        call(tagging.put, found, key, tags)
        return Response({"tags": tags})

    @extend_schema(responses={204: None})
    def delete(self, request: Request, bucket: str, key: str) -> Response:
        """Remove an object's tags."""
        found, _ = self.find("s3:DeleteObjectTagging", bucket, key)
        call(tagging.put, found, key, {})
        return Response(status=204)


@route("buckets/<str:bucket>/object-acl/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectAclView(ExistingObjectView):
    @extend_schema(responses=AclSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read an object's ACL."""
        found, version = self.find("s3:GetObjectAcl", bucket, key)
        assert found.bucket is not None
        acl, owner = effective_acl(found.bucket, version), foreign_owner(found.bucket, version)
        return Response(render_acl(describe_acl(acl, found.bucket, owner)))

    @extend_schema(request=AclSerializer, responses=AclSerializer)
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Replace an object's ACL."""
        given = self.body(AclSerializer)
        found, version = self.find("s3:PutObjectAcl", bucket, key, headers=acl_headers(given))
        assert found.bucket is not None
        acl, owner = parse_acl(given, of_object=True), foreign_owner(found.bucket, version)
        call(tagging.put_acl, found, key, acl)
        return Response(render_acl(describe_acl(acl, found.bucket, owner)))
