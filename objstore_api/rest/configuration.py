"""Turns the description of one part of a bucket's configuration into GET, PUT and DELETE."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.bucket import D
from buckets.configuration.document import Document
from buckets.values import BucketView
from objects.access.requester import Requester
from objects.services import admission, buckets
from objects.values.conditions import names
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import DataView, call
from objstore_core.base.errors import NoSuchConfiguration, PreconditionFailed

Json = dict[str, Any]

CONDITIONS = [
    OpenApiParameter("If-Match", location="header", description="The ETag of an earlier GET."),
    OpenApiParameter("If-None-Match", location="header", description="`*`: only if it is not set."),
]


@dataclass(frozen=True)
class Change:
    """A request to change a part. Its precondition holds the request's If-Match headers."""

    who: Requester
    bucket: str
    precondition: buckets.Precondition

    def configure(self, document: Document) -> BucketView:
        return call(buckets.configure, self.who, self.bucket, document, self.precondition)

    def unconfigure(self, kind: type[Document]) -> BucketView:
        return call(buckets.unconfigure, self.who, self.bucket, kind, self.precondition)


@dataclass(frozen=True)
class Storage:
    """How a part is rendered (None if it is not set), and which services change it."""

    read: Callable[[BucketView], Json | None]
    write: Callable[[Change, Json], BucketView]
    remove: Callable[[Change], BucketView] | None = None


def document(
    kind: type[D], parse: Callable[[Json, str], D], render: Callable[[D], Json]
) -> Storage:
    """A part that is stored as one `Document`. `parse` also takes the bucket's name."""

    def read(bucket: BucketView) -> Json | None:
        stored = bucket.configuration.get(kind)
        return None if stored is None else render(stored)

    return Storage(
        read,
        lambda change, given: change.configure(parse(given, change.bucket)),
        lambda change: change.unconfigure(kind),
    )


def part(
    name: str,
    shape: type[Shape],
    storage: Storage,
    read_operation: str,
    *,
    title: str | None = None,
    change_role: str | None = None,
) -> None:
    """Serve `buckets/{bucket}/NAME`. A GET is the S3 operation `read_operation`.

    `title` is what the API reference calls the part, if that is not its name.
    """
    subject = f"a bucket's {title or name}"

    class View(DataView):
        @extend_schema(summary=f"Read {subject}", responses=shape)
        def get(self, request: Request, bucket: str) -> Response:
            """Read this part of the configuration, with its ETag."""
            current = call(buckets.get, self.requester, bucket, read_operation)
            return response_with_etag(storage.read(current))

        @extend_schema(
            summary=f"Replace {subject}", request=shape, responses=shape, parameters=CONDITIONS
        )
        def put(self, request: Request, bucket: str) -> Response:
            """Replace this part of the configuration."""
            given, operation = self.body(shape), read_operation.replace("Get", "Put")
            call(admission.refuse_early, self.requester, operation, bucket)
            changed = storage.write(self.change(bucket), given)
            return response_with_etag(storage.read(changed))

        if storage.remove is not None:

            @extend_schema(
                summary=f"Remove {subject}", responses={204: None}, parameters=CONDITIONS
            )
            def delete(self, request: Request, bucket: str) -> Response:
                """Remove this part of the configuration."""
                assert storage.remove is not None
                storage.remove(self.change(bucket))
                return Response(status=204)

        def change(self, bucket: str) -> Change:
            def precondition(current: BucketView) -> None:
                check_conditions(self.request, storage.read(current))

            return Change(self.requester, bucket, precondition)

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
