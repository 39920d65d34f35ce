"""Turns the description of one part of a bucket's configuration into GET, PUT and DELETE."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from buckets import control
from buckets.configuration.bucket import D
from buckets.values import BucketView
from core.errors import NoSuchConfiguration, PreconditionFailed
from objects.metadata.found import Found
from objects.services import buckets
from objects.values.client import Client
from objects.values.conditions import names
from rest.router import route
from rest.serializers import Shape
from rest.views import DataView

Json = dict[str, Any]

CONDITIONS = [
    OpenApiParameter("If-Match", location="header", description="The ETag of an earlier GET."),
    OpenApiParameter("If-None-Match", location="header", description="`*`: only if it is not set."),
]


@dataclass(frozen=True)
class Storage:
    """How a part is read (None if it is not set), and changed under the bucket's lock."""

    read: Callable[[BucketView], Json | None]
    write: Callable[[Found, BucketView, Json], None]
    remove: Callable[[Found], None] | None = None


def document(
    kind: type[D], parse: Callable[[Json, BucketView], D], render: Callable[[D], Json]
) -> Storage:
    """A part that is stored as one `Document`."""

    def read(bucket: BucketView) -> Json | None:
        stored = bucket.configuration.get(kind)
        return None if stored is None else render(stored)

    return Storage(
        read,
        lambda found, bucket, given: buckets.configure(found, parse(given, bucket)),
        lambda found: buckets.unconfigure(found, kind),
    )


def part(
    name: str,
    shape: type[Shape],
    storage: Storage,
    get_action: str,
    put_action: str,
    *,
    delete_action: str | None = None,
    headers: Callable[[Json], Mapping[str, str]] = lambda _: {},
    check: Callable[[Found, Client, BucketView, Json], None] = lambda *_: None,
    change_role: str | None = None,
) -> None:
    """Serve `buckets/{bucket}/NAME`. `headers` gives the S3 headers that a body stands for."""

    class View(DataView):
        @extend_schema(responses=shape)
        def get(self, request: Request, bucket: str) -> Response:
            """Read this part of the configuration, with its ETag."""
            found = self.authorize(get_action, bucket)
            assert found.bucket is not None
            return response_with_etag(storage.read(found.bucket))

        @extend_schema(request=shape, responses=shape, parameters=CONDITIONS)
        def put(self, request: Request, bucket: str) -> Response:
            """Replace this part of the configuration."""
            given = self.body(shape)
            client = self.client(headers=headers(given))
            found = self.authorize(put_action, bucket, client=client, tags=given.get("tags"))
            with buckets.changing(found) as current:
                check_conditions(request, storage.read(current))
                check(found, client, current, given)
                storage.write(found, current, given)
                return response_with_etag(storage.read(control.get(bucket)))

        if storage.remove is not None:

            @extend_schema(responses={204: None}, parameters=CONDITIONS)
            def delete(self, request: Request, bucket: str) -> Response:
                """Remove this part of the configuration."""
                assert storage.remove is not None
                found = self.authorize(delete_action or put_action, bucket)
                with buckets.changing(found) as current:
                    check_conditions(request, storage.read(current))
                    storage.remove(found)
                return Response(status=204)

    View.__name__ = f"Bucket{name.title().replace('-', '')}View"
    View.change_role = change_role
    route(f"buckets/<str:bucket>/{name}")(View)


def _etag(shown: Json) -> str:
    return hashlib.sha256(json.dumps(shown, sort_keys=True).encode()).hexdigest()[:32]


def response_with_etag(shown: Json | None) -> Response:
    if shown is None:
        raise NoSuchConfiguration()
    return Response(shown, headers={"ETag": f'"{_etag(shown)}"'})


def check_conditions(request: Request, current: Json | None) -> None:
    for header, must_match in (("If-Match", True), ("If-None-Match", False)):
        if header in request.headers:
            matches = current is not None and names(request.headers[header], _etag(current))
            if matches != must_match:
                raise PreconditionFailed("The configuration has changed. Read it again.")
