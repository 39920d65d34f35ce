"""Swift's responses, and how the store's errors map to its status codes."""

from __future__ import annotations

import html
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field
from datetime import datetime
from http import HTTPStatus
from typing import Protocol
from urllib.parse import quote
from uuid import UUID

from objstore_api.swift.request import Request
from objstore_core.base import errors
from objstore_core.base.errors import StoreError
from objstore_core.base.names import made_at

HTML = "text/html; charset=UTF-8"

Piece = bytes | bytearray | memoryview

_STATUSES: dict[type[StoreError], int] = {
    errors.BadDigest: 422,
    errors.EntityTooLarge: 413,
    errors.InvalidAccessKeyId: 401,
    errors.QuotaExceeded: 413,
    errors.RateLimited: 429,
    errors.RequestTimeout: 408,
}
_MESSAGES: dict[type[StoreError], str] = {
    errors.BadDigest: "The ETag does not match the content.",
    errors.BucketNotEmpty: "The container still has objects, or earlier versions of objects.",
    errors.InvalidAccessKeyId: "The credentials are not valid, or have expired.",
    errors.NoSuchBucket: "The container does not exist.",
    errors.NoSuchKey: "The object does not exist.",
}


class Stream(Protocol):
    """Pieces until an empty one. `close` may be called at any time."""

    async def next(self) -> Piece: ...

    async def close(self) -> None: ...


class Generated:
    """A generator of pieces as a `Stream`."""

    def __init__(self, pieces: AsyncGenerator[Piece]) -> None:
        self._pieces = pieces

    async def next(self) -> Piece:
        return await anext(self._pieces, b"")

    async def close(self) -> None:
        await self._pieces.aclose()


@dataclass(slots=True)
class Response:
    """Header names are in lower case. `length` is for a stream and for HEAD."""

    status: int
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes | Stream = b""
    length: int | None = None


def status_of(error: StoreError, request: Request) -> int:
    """A request without a token is asked to log in, where one with a token is forbidden."""
    if isinstance(error, errors.AccessDenied) and (request.caller is None or request.is_temp_url):
        return 401
    return _STATUSES.get(type(error), error.public.status)


def status_line(status: int) -> str:
    return f"{status} {HTTPStatus(status).phrase}"


def message_of(error: StoreError) -> str:
    """No more than a stranger may know."""
    shown = error.public
    if shown is not type(error):
        return shown.says
    return _MESSAGES.get(shown, shown.says) if error.message == shown.says else error.message


def error_response(error: StoreError, request: Request) -> Response:
    status = status_of(error, request)
    headers = {
        name.lower(): value for name, value in error.headers if not name.startswith("x-amz-")
    }
    if status == 401:
        headers["www-authenticate"] = f'Swift realm="{quote(request.account or "unknown")}"'
    if status in (429, 503):
        headers.setdefault("retry-after", "1")
    if status == 304 or request.method == "HEAD":
        return Response(status, headers)
    text = html.escape(message_of(error), quote=False)
    return Response(status, headers | {"content-type": HTML}, text.encode(errors="replace"))


def written_at(version_id: UUID, last_modified: datetime) -> datetime:
    """A version's time is a whole second. Its id adds the fraction, if it is from that second."""
    begun = made_at(version_id)
    return begun if begun.replace(microsecond=0) == last_modified else last_modified


def timestamp(moment: datetime) -> str:
    return f"{moment.timestamp():016.05f}"
