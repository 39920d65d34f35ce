"""Presigned URLs for the S3 port."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services import (
    presign,
)
from objstore_api.rest.fields import AnyCaseChoice, Key, url_lifetime
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call
from objstore_core.base.errors import InvalidArgument
from objstore_features.cdn import service as cdn_service


class PresignSerializer(Shape):
    bucket = serializers.CharField(max_length=63)
    key = Key()
    operation = AnyCaseChoice(list(presign.OPERATIONS), default="GET")
    expires = url_lifetime()
    version_id = serializers.CharField(required=False)
    content_type = serializers.RegexField(
        r"^[ -~]+$", max_length=255, required=False, help_text="Restricts a PUT to this type."
    )
    cdn = serializers.BooleanField(
        default=False, help_text="A signed URL of the bucket's CDN, to GET the current version."
    )


class PresignedUrlSerializer(Shape):
    url = serializers.CharField()
    method = serializers.CharField()
    expires_at = serializers.DateTimeField()
    headers = serializers.DictField(child=Text(), help_text="Send these with the request.")


def s3_endpoint(request: Request) -> str:
    return presign.endpoint_for(request.get_host())


@route("presign", alias=True)
class PresignView(DataView):
    @extend_schema(
        summary="Create a presigned URL",
        request=PresignSerializer,
        responses=PresignedUrlSerializer,
    )
    def post(self, request: Request) -> Response:
        """Make a URL for one operation on one object. It ends with the caller's own access."""
        given = self.body(PresignSerializer)
        method, expires_s = given.pop("operation"), given.pop("expires")
        if given.pop("cdn"):
            if method not in ("GET", "HEAD") or not given.keys() <= {"bucket", "key"}:
                raise InvalidArgument(
                    "A CDN only serves reads of the current version.", field="cdn"
                )
            signed = call(cdn_service.sign_url, self.requester, expires_s=expires_s, **given)
            return Response(PresignedUrlSerializer(signed).data)
        signed = call(
            presign.presign,
            self.requester,
            method,
            endpoint=s3_endpoint(request),
            expires_s=expires_s,
            **given,
        )
        return Response(PresignedUrlSerializer(signed).data)
