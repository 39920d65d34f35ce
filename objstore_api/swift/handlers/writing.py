"""PUT and POST of an object."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Awaitable, Sequence

import msgspec

from buckets.configuration.encryption import SSE_KMS, BucketEncryption
from objects.services.containers import manifests, updates
from objects.services.containers.manifests import Entry
from objects.services.large_objects.segments import MAX_MANIFEST_BYTES
from objects.services.versions import write
from objects.store import Store
from objects.values.conditions import told_date
from objects.values.draft import Draft, Written
from objects.values.swift_headers import DYNAMIC, ETAG_SUFFIX
from objstore_api.swift import object_headers, reports
from objstore_api.swift.capabilities import HEARTBEAT_S
from objstore_api.swift.request import Request, is_true
from objstore_api.swift.response import (
    Generated,
    Piece,
    Response,
    message_of,
    status_line,
    status_of,
)
from objstore_core.base.errors import BadDigest, InvalidArgument, InvalidSegments, StoreError
from objstore_core.base.io.streams import Body, read_all
from objstore_core.base.names import is_hex

# Swift's wording, which its clients may compare.
_EXPLANATIONS = {
    400: "Bad Request\nThe server could not comply with the request since it is either malformed"
    " or otherwise incorrect.",
    422: "Unprocessable Entity\nUnable to process the contained instructions",
}


async def put(request: Request, store: Store) -> Response:
    limit = store.config.limits.put_bytes
    request.check_length(limit)
    headers = await object_headers.stored_headers(request, store)
    headers.setdefault("content-type", object_headers.guessed_type(request.key))
    draft = object_headers.draft_of(request, headers, object_headers.metadata(request))
    if request.query.get("multipart-manifest") == "put":
        return await _put_manifest(request, store, draft)
    # rclone copies a static large object into a dynamic one, and sends the source's headers again.
    if "x-static-large-object" in request.headers and DYNAMIC not in headers:
        raise InvalidArgument("X-Static-Large-Object is set by multipart-manifest=put only.")
    if (etag := object_headers.claimed_etag(request)) is not None:
        if not is_hex(etag, 32):
            raise BadDigest()
        draft.content_md5 = bytes.fromhex(etag)
    store_body = await write.prepare(store, request.who, request.bucket, request.key, draft)
    body = await request.body(limit, store.config.home / "tmp")
    if etag is None and _has_opaque_etags(request):
        hashed = _Hashed(body)
        return created(await store_body(hashed), hashed.md5.hexdigest())
    return created(await store_body(body), etag)


async def post(request: Request, store: Store) -> Response:
    headers = await object_headers.stored_headers(request, store)
    metadata = object_headers.metadata(request)
    await updates.replace_metadata(
        store, request.who, request.bucket, request.key, headers, metadata
    )
    return Response(202)


def created(written: Written, etag: str | None = None) -> Response:
    etag = etag or written.etag.removesuffix(ETAG_SUFFIX)
    return Response(201, {"etag": etag, "last-modified": told_date(written.last_modified)})


async def store_manifest(
    request: Request, store: Store, entries: Sequence[Entry], draft: Draft
) -> Response:
    """Segments that fail are listed in the body of a 400."""
    try:
        written = await _store_entries(request, store, entries, draft)
    except InvalidSegments as error:
        kind = reports.media_type(request)
        body = reports.render(kind, "upload", {}, _problems(request, error))
        return Response(400, {"content-type": f"{kind}; charset=utf-8"}, body)
    return created(written, _quoted_etag(written))


async def _put_manifest(request: Request, store: Store, draft: Draft) -> Response:
    request.check_length(MAX_MANIFEST_BYTES)
    # Authorizes the write before its body is read.
    await write.prepare(store, request.who, request.bucket, request.key, draft)
    body = await request.body(MAX_MANIFEST_BYTES, store.config.home / "tmp")
    try:
        document = await read_all(body, MAX_MANIFEST_BYTES)
        entries = msgspec.json.decode(document, type=list[Entry], strict=False)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise InvalidArgument(f"The manifest is not valid: {error}") from None
    if not is_true(request.query.get("heartbeat")):
        return await store_manifest(request, store, entries, draft)
    kind = reports.media_type(request)
    pieces = _with_heartbeat(request, store, entries, draft)
    return Response(202, {"content-type": f"{kind}; charset=utf-8"}, Generated(pieces))


def _store_entries(
    request: Request, store: Store, entries: Sequence[Entry], draft: Draft
) -> Awaitable[Written]:
    etag = object_headers.claimed_etag(request)
    return manifests.put_static(
        store, request.who, request.bucket, request.key, entries, draft, etag
    )


async def _with_heartbeat(
    request: Request, store: Store, entries: Sequence[Entry], draft: Draft
) -> AsyncGenerator[Piece]:
    """Spaces while the segments are checked, and then the outcome."""
    storing = asyncio.ensure_future(_store_entries(request, store, entries, draft))
    problems: list[tuple[str, str]] = []
    try:
        while not storing.done():
            yield b" "
            await asyncio.wait([storing], timeout=HEARTBEAT_S)
        written = storing.result()
        fields = {
            "Response Status": status_line(201),
            "Response Body": "",
            "Etag": _quoted_etag(written),
            "Last Modified": told_date(written.last_modified),
        }
    except StoreError as error:
        status, explanation = status_of(error, request), message_of(error)
        if isinstance(error, InvalidSegments | BadDigest):
            problems, explanation = _problems(request, error), _EXPLANATIONS[status]
        fields = {"Response Status": status_line(status), "Response Body": explanation}
    finally:
        storing.cancel()
    yield b"\r\n\r\n" + reports.render(reports.media_type(request), "upload", fields, problems)


def _quoted_etag(written: Written) -> str:
    return f'"{written.etag.removesuffix(ETAG_SUFFIX)}"'


def _problems(request: Request, error: StoreError) -> list[tuple[str, str]]:
    return [
        (path, problem if isinstance(problem, str) else status_line(status_of(problem, request)))
        for path, problem in manifests.problems_of(error)
    ]


def _has_opaque_etags(request: Request) -> bool:
    """Under a KMS key the stored ETag is not the MD5, which clients expect in the response."""
    bucket = request.who.bucket
    default = bucket.configuration.get(BucketEncryption) if bucket else None
    return default is not None and default.algorithm == SSE_KMS


class _Hashed:
    def __init__(self, body: Body) -> None:
        self._body, self.length, self.trailer = body, body.length, body.trailer
        self.md5 = hashlib.md5(usedforsecurity=False)

    async def read(self) -> bytes:
        piece = await self._body.read()
        await asyncio.to_thread(self.md5.update, piece)
        return piece
