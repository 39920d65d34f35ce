"""Resumable uploads whose parts are sent concurrently to presigned URLs."""

from __future__ import annotations

from django.http import HttpResponse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.multipart_uploads import concurrent_upload
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values import lock_state as lock
from objects.values.draft import Conditions, Draft
from objects.values.validation import content_md5
from objstore_api.rest import transfers
from objstore_api.rest.fields import HeaderValue, Key, url_lifetime
from objstore_api.rest.object_headers import options_of
from objstore_api.rest.resources.presign import s3_endpoint
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call
from objstore_core.base.io.streams import Body


class ResumeUploadSerializer(Shape):
    expires = url_lifetime()


class NewUploadSerializer(ResumeUploadSerializer):
    bucket = serializers.CharField(max_length=63)
    key = Key()
    total_size = serializers.IntegerField(min_value=0)
    chunk_size = serializers.IntegerField(min_value=1, required=False)
    concurrency = serializers.IntegerField(min_value=1, max_value=100, default=4)
    content_type = HeaderValue(max_length=255, default="application/octet-stream")
    metadata = serializers.DictField(child=HeaderValue(allow_blank=True), default=dict)
    tags = serializers.DictField(child=Text(allow_blank=True), default=dict)


class PartUrlSerializer(Shape):
    part_number = serializers.IntegerField()
    offset = serializers.IntegerField()
    size = serializers.IntegerField()
    url = serializers.CharField()


class UploadProgressSerializer(Shape):
    upload_id = serializers.CharField()
    s3_upload_id = serializers.CharField(help_text="The same upload's id in the S3 API.")
    bucket = serializers.CharField()
    key = Text()
    state = serializers.ChoiceField(["open", "completed"])
    total_size = serializers.IntegerField()
    chunk_size = serializers.IntegerField()
    total_parts = serializers.IntegerField()
    uploaded_bytes = serializers.IntegerField()
    missing_parts = serializers.ListField(child=serializers.IntegerField())


class UploadUrlsSerializer(UploadProgressSerializer):
    parts = PartUrlSerializer(many=True, help_text="The first 1,000 missing parts.")
    concurrency = serializers.IntegerField(required=False, help_text="Parts to send at once.")


class CompletedUploadSerializer(Shape):
    etag = serializers.CharField()
    version_id = serializers.CharField()
    last_modified = serializers.DateTimeField()


@route("uploads")
class UploadListView(DataView):
    @extend_schema(request=NewUploadSerializer, responses=UploadUrlsSerializer)
    def post(self, request: Request) -> Response:
        """Start an upload. PUT each part to its URL, then complete it."""
        given = self.body(NewUploadSerializer)
        options = options_of(transfers.headers_of(request), sse.MANAGED | lock.HEADERS)
        client = self.client(options)
        draft = Draft(
            encryption=sse.parse_request(client),
            lock=lock.Lock.from_headers(options),
            headers={"content-type": given["content_type"]},
            metadata={name.lower(): value for name, value in given["metadata"].items()},
            tags=given["tags"],
        )
        upload = call(
            concurrent_upload.initiate,
            self.requester,
            given["bucket"],
            given["key"],
            draft,
            total_size=given["total_size"],
            chunk_size=given.get("chunk_size"),
            endpoint=s3_endpoint(request),
            expires_s=given["expires"],
        )
        concurrency = min(given["concurrency"], upload.total_parts)
        return Response({**UploadUrlsSerializer(upload).data, "concurrency": concurrency})


@route("concurrent-upload/initiate", alias=True)
class ConcurrentUploadView(UploadListView):
    """Another path for `POST /api/v1/uploads`."""


@route("uploads/<str:upload_id>")
class UploadView(DataView):
    @extend_schema(responses=UploadProgressSerializer)
    def get(self, request: Request, upload_id: str) -> Response:
        """Show an upload's progress."""
        upload = call(concurrent_upload.progress, self.requester, upload_id)
        return Response(UploadProgressSerializer(upload).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, upload_id: str) -> Response:
        """Abort an upload and discard its parts."""
        call(concurrent_upload.abort, self.requester, upload_id)
        return Response(status=204)


@route("uploads/<str:upload_id>/parts/<int:part_number>")
class UploadPartView(DataView):
    streams_body = True

    @extend_schema(
        summary="Upload a part", request={"application/octet-stream": bytes}, responses={204: None}
    )
    def put(self, request: Request, upload_id: str, part_number: int) -> HttpResponse:
        """Store a part through the console port, instead of its presigned URL."""
        sent = transfers.headers_of(request)
        options_of(sent, ())
        draft = Draft(content_md5=content_md5(sent))
        upload, put = call(
            concurrent_upload.prepare_part, self.requester, upload_id, part_number, draft
        )

        async def store_part(store: Store, body: Body) -> HttpResponse:
            await put(body)
            return HttpResponse(status=204)

        self.logged.bucket_name, self.logged.key = upload.bucket, upload.key
        return transfers.receive(request, store_part, self.logged)


@route("uploads/<str:upload_id>/resume")
class UploadResumeView(DataView):
    @extend_schema(
        summary="Resume an upload", request=ResumeUploadSerializer, responses=UploadUrlsSerializer
    )
    def post(self, request: Request, upload_id: str) -> Response:
        """Get new URLs for the missing parts."""
        upload = call(
            concurrent_upload.resume,
            self.requester,
            upload_id,
            endpoint=s3_endpoint(request),
            expires_s=self.body(ResumeUploadSerializer)["expires"],
        )
        return Response(UploadUrlsSerializer(upload).data)


@route("uploads/<str:upload_id>/complete")
class UploadCompleteView(DataView):
    @extend_schema(summary="Complete an upload", request=None, responses=CompletedUploadSerializer)
    def post(self, request: Request, upload_id: str) -> Response:
        """Create the object from its parts, under any If-Match or If-None-Match. Safe to repeat."""
        self.body(Shape)
        sent = transfers.headers_of(request)
        conditions = Conditions(
            if_match=sent.get("if-match"), if_none_match=sent.get("if-none-match")
        )
        written = call(concurrent_upload.complete, self.requester, upload_id, conditions)
        return Response(CompletedUploadSerializer(written).data)
