"""One object: its body, its tags and its ACL."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.http.response import HttpResponseBase
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.listings import history
from objects.services.versions import acls, delete, read, tagging, write
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values.client import MFA_HEADER
from objects.values.conditions import READ_HEADERS, judge_read, still_applies
from objects.values.content_coding import accepts_gzip, is_compressible
from objects.values.draft import Conditions
from objects.values.lock_state import BYPASS
from objstore_api.rest import compression, transfers
from objstore_api.rest.acls import AclSerializer, parse_acl, render_acl
from objstore_api.rest.fields import Instant
from objstore_api.rest.object_headers import (
    PUT_OPTIONS,
    bypasses_governance,
    cache_headers,
    describe,
    draft_of,
    options_of,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, TagsSerializer, Text
from objstore_api.rest.views import DataView, call
from objstore_core.base import clock
from objstore_core.base.io.streams import Body
from objstore_core.base.ranges import content_range, parse_range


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


class VersionedView(DataView):
    @property
    def version_id(self) -> str | None:
        """The version that the query names."""
        named: str | None = self.query(VersionQuery).get("versionId")
        return named


@route("buckets/<str:bucket>/objects/<key:key>")
class ObjectView(VersionedView):
    streams_body = True
    _is_gzip = False

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        # Here, so that the access log and callers in process see the stored bytes.
        response = super().dispatch(request, *args, **kwargs)
        if self._is_gzip and response.status_code == 200:
            compression.compress(response)
        return response

    @extend_schema(
        parameters=_READ_PARAMETERS, responses={(200, "*/*"): bytes, (206, "*/*"): bytes, 304: None}
    )
    def get(self, request: Request, bucket: str, key: str) -> HttpResponseBase:
        """Download an object or a range of it. HEAD returns only the headers."""
        sent = transfers.headers_of(request)
        query = self.query(ReadQuery)
        version_id = query.get("versionId")
        if "at" in query:
            version_id = call(history.version_id_at, self.requester, bucket, key, query["at"])
        customer_key = sse.customer_key(self.client(sent))
        is_get = request.method != "HEAD"
        readable = call(
            read.find, self.requester, bucket, key, version_id, customer_key, is_access=is_get
        )
        version = readable.version
        etag, modified = version.etag, version.last_modified
        is_text = is_compressible(version.size, version.headers)
        self._is_gzip = is_get and is_text and "range" not in sent and accepts_gzip(sent)
        repeated = tuple(cache_headers(version, is_gzip=self._is_gzip).items())
        judge_read(sent, etag=etag, last_modified=modified, now=clock.now(), repeated=repeated)
        status, headers, part = 200, describe(readable) | dict(repeated), None
        if still_applies(sent.get("if-range", f'"{etag}"'), etag=etag, last_modified=modified):
            part = parse_range(sent.get("range"), version.size)
        if part is not None:
            status = 206
            headers["content-range"] = content_range(part, version.size)
            headers["content-length"] = str(len(part))
        if request.method == "HEAD":
            return HttpResponse(status=status, headers=headers)
        reading = call(readable.open, part)
        if reading.whole is not None:
            return HttpResponse(bytes(reading.whole), status=status, headers=headers)
        return transfers.Download(reading, status=status, headers=headers)

    @extend_schema(
        summary="Upload an object",
        parameters=_headers("content-md5", *PUT_OPTIONS),
        request={"application/octet-stream": bytes},
        responses=StoredObjectSerializer,
    )
    def put(self, request: Request, bucket: str, key: str) -> HttpResponse:
        """Store the request's body. `x-amz-meta-NAME` headers become the object's metadata."""
        self.query(Shape)
        sent = transfers.headers_of(request)
        draft = draft_of(sent, self.client(options_of(sent, PUT_OPTIONS)))
        put = call(write.prepare, self.requester, bucket, key, draft)

        async def store_body(store: Store, body: Body) -> HttpResponse:
            written = await put(body)
            stored = {"bucket": bucket, "key": key, "size": body.length, **asdict(written)}
            headers = {"ETag": f'"{written.etag}"'}
            headers |= sse.describe(written.encryption, draft.customer_key)
            if written.expiration is not None:
                headers["x-amz-expiration"] = written.expiration
            return JsonResponse(StoredObjectSerializer(stored).data, headers=headers)

        return transfers.receive(request, store_body, self.logged)

    @extend_schema(parameters=[VersionQuery, *_headers("if-match", BYPASS)], responses={204: None})
    def delete(self, request: Request, bucket: str, key: str) -> Response:
        """Delete an object, or one of its versions for good."""
        named = (bucket, key, self.version_id)
        options = options_of(transfers.headers_of(request), ["if-match", BYPASS, MFA_HEADER])
        conditions = Conditions(if_match=options.get("if-match"))
        bypass = bypasses_governance(options)
        deleted = call(delete.delete, self.requester, *named, conditions, bypass_governance=bypass)
        headers = {"x-amz-delete-marker": "true"} if deleted.is_marker else {}
        if deleted.version_id:
            headers["x-amz-version-id"] = deleted.version_id
        return Response(status=204, headers=headers)


@route("buckets/<str:bucket>/object-tags/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectTagsView(VersionedView):
    @extend_schema(responses=TagsSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read an object's tags."""
        selected = call(tagging.get, self.requester, bucket, key, self.version_id)
        return Response({"tags": selected.version.tags})

    @extend_schema(request=TagsSerializer, responses=TagsSerializer)
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Replace an object's tags."""
        tags = self.body(TagsSerializer)["tags"]
        call(tagging.put, self.requester, bucket, key, self.version_id, tags)
        return Response({"tags": tags})

    @extend_schema(responses={204: None})
    def delete(self, request: Request, bucket: str, key: str) -> Response:
        """Remove an object's tags."""
        call(tagging.delete, self.requester, bucket, key, self.version_id)
        return Response(status=204)


@route("buckets/<str:bucket>/object-acl/<key:key>")
@extend_schema(parameters=[VersionQuery])
class ObjectAclView(VersionedView):
    @extend_schema(responses=AclSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read an object's ACL."""
        _, shown = call(acls.get, self.requester, bucket, key, self.version_id)
        return Response(render_acl(shown))

    @extend_schema(request=AclSerializer, responses=AclSerializer)
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Replace an object's ACL."""
        acl = parse_acl(self.body(AclSerializer), of_object=True)
        _, shown = call(acls.put, self.requester, bucket, key, self.version_id, acl)
        return Response(render_acl(shown))
