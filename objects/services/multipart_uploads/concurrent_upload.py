"""Resumable uploads: a multipart upload of known size whose parts go to presigned URLs.

The id carries the multipart upload's id and both sizes, so nothing else is stored. It grants
nothing: each call is authorized like the S3 operation that it stands for.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field

from objects.access.requester import Requester
from objects.access.uploads import authorize_upload
from objects.metadata import queries
from objects.services import presign
from objects.services.multipart_uploads import multipart
from objects.services.multipart_uploads.assembly import MAX_OBJECT_BYTES
from objects.store import Store
from objects.values import wire
from objects.values.draft import UNCONDITIONAL, Conditions, Draft, Written
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import InvalidArgument, InvalidPart, NoSuchUpload
from objstore_core.base.io.streams import Body

MAX_PARTS = 10_000
MAX_URLS = 1000
DEFAULT_CHUNK_BYTES = 16 << 20

_ID = re.compile(r"([0-9a-f]{32})-([0-9]{1,13})-([1-9][0-9]{0,12})")
_STATE = "SELECT state, completed FROM upload_by_id(%s) WHERE id IS NOT NULL"
_TARGET = "SELECT (SELECT name FROM bucket WHERE id = u.bucket_id), u.key FROM upload_by_id(%s) u"


@dataclass(frozen=True, slots=True)
class UploadedPart:
    number: int
    etag: str
    checksums: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class PartUrl:
    part_number: int
    offset: int
    size: int
    url: str


@dataclass(slots=True)
class Progress:
    """An upload's state. `parts` has URLs for missing parts, after `initiate` and `resume`."""

    bucket: str
    key: str
    s3_upload_id: str
    total_size: int
    chunk_size: int
    state: str = "open"
    uploaded: list[UploadedPart] = field(default_factory=list)
    parts: list[PartUrl] = field(default_factory=list)

    @property
    def upload_id(self) -> str:
        return f"{self.s3_upload_id}-{self.total_size}-{self.chunk_size}"

    @property
    def total_parts(self) -> int:
        return max(1, -(-self.total_size // self.chunk_size))

    @property
    def missing_parts(self) -> list[int]:
        present = {part.number for part in self.uploaded}
        return [number for number in range(1, self.total_parts + 1) if number not in present]

    @property
    def uploaded_bytes(self) -> int:
        return sum(self.size_of(part.number) for part in self.uploaded)

    def size_of(self, number: int) -> int:
        return min(self.chunk_size, self.total_size - (number - 1) * self.chunk_size)


async def initiate(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    draft: Draft,
    *,
    total_size: int,
    chunk_size: int | None,
    endpoint: str,
    expires_s: int,
) -> Progress:
    """Start an upload. Sizes that could not be completed are refused now."""
    limits = store.config.limits
    if not 0 <= total_size <= MAX_OBJECT_BYTES:
        message = f"An object has at most {MAX_OBJECT_BYTES} bytes."
        raise InvalidArgument(message, argument_name="total_size")
    least = max(1, min(total_size, limits.part_min_bytes), -(-total_size // MAX_PARTS))
    if chunk_size is None:
        chunk_size = max(least, min(DEFAULT_CHUNK_BYTES, limits.put_bytes))
    if not least <= chunk_size <= limits.put_bytes:
        message = f"Chunks of this upload must have {least} to {limits.put_bytes} bytes."
        raise InvalidArgument(message, argument_name="chunk_size")
    created = await multipart.create(store, who, bucket, key, draft)
    upload = Progress(bucket, key, created.upload_id, total_size, chunk_size)
    return await _with_urls(store, who, upload, endpoint, expires_s)


async def progress(store: Store, who: Requester, upload_id: str) -> Progress:
    """The parts that have arrived, and those that are missing."""
    upload = await _locate(store, upload_id)
    await authorize_upload(store, who, "ListParts", upload.bucket, upload.key, upload.s3_upload_id)
    row_id = wire.upload_id(upload.s3_upload_id)
    # Parts first: completing an upload removes them.
    parts = await queries.parts_after(store.lanes, row_id, 0, MAX_PARTS)
    state = await store.lanes.fetch_one(MISC, _STATE, (row_id,))
    if state is None:
        raise NoSuchUpload()
    upload.state, completed = state
    listed = completed or [
        (part.number, part.etag) for part in parts if part.size == upload.size_of(part.number)
    ]
    upload.uploaded = [UploadedPart(number, etag) for number, etag in listed]
    return upload


async def resume(
    store: Store, who: Requester, upload_id: str, *, endpoint: str, expires_s: int
) -> Progress:
    """The progress, with new URLs for the first `MAX_URLS` missing parts."""
    upload = await progress(store, who, upload_id)
    return await _with_urls(store, who, upload, endpoint, expires_s)


async def prepare_part(
    store: Store, who: Requester, upload_id: str, number: int, draft: Draft
) -> tuple[Progress, Callable[[Body], Awaitable[Written]]]:
    """For a part that arrives without a presigned URL. The progress lists no parts."""
    upload = await _locate(store, upload_id)
    store_part = await multipart.prepare_part(
        store, who, upload.bucket, upload.key, upload.s3_upload_id, number, draft
    )
    if not 1 <= number <= upload.total_parts:
        raise InvalidArgument(f"This upload has the parts 1 to {upload.total_parts}.")

    async def store_whole_part(body: Body) -> Written:
        if body.length != upload.size_of(number):
            raise InvalidArgument(f"Part {number} must have {upload.size_of(number)} bytes.")
        return await store_part(body)

    return upload, store_whole_part


async def complete(
    store: Store, who: Requester, upload_id: str, conditions: Conditions = UNCONDITIONAL
) -> Written:
    """Create the object once every part is there. Safe to repeat."""
    upload = await progress(store, who, upload_id)
    if missing := upload.missing_parts:
        named = (upload.bucket, upload.key, upload.s3_upload_id)
        await authorize_upload(store, who, "CompleteMultipartUpload", *named)
        raise InvalidPart(
            f"Missing {len(missing)} of {upload.total_parts} parts; the first is {missing[0]}."
        )
    return await multipart.complete(
        store,
        who,
        upload.bucket,
        upload.key,
        upload.s3_upload_id,
        upload.uploaded,
        conditions=conditions,
        size=upload.total_size,
    )


async def abort(store: Store, who: Requester, upload_id: str) -> None:
    upload = await _locate(store, upload_id)
    await multipart.abort(store, who, upload.bucket, upload.key, upload.s3_upload_id)


async def _locate(store: Store, upload_id: str) -> Progress:
    match = _ID.fullmatch(upload_id)
    if match is None or int(match[2]) > int(match[3]) * MAX_PARTS:
        raise NoSuchUpload()
    row_id = wire.upload_id(match[1])
    bucket, key = await store.lanes.fetch_one(MISC, _TARGET, (row_id,)) or (None, "")
    if bucket is None:
        raise NoSuchUpload()
    return Progress(bucket, key, match[1], int(match[2]), int(match[3]))


async def _with_urls(
    store: Store, who: Requester, upload: Progress, endpoint: str, expires_s: int
) -> Progress:
    found, _ = await authorize_upload(
        store, who, "UploadPart", upload.bucket, upload.key, upload.s3_upload_id
    )
    for number in upload.missing_parts[:MAX_URLS]:
        size = upload.size_of(number)
        query = {"partNumber": str(number), "uploadId": upload.s3_upload_id}
        headers = {"content-length": str(size)}
        signed = presign.sign(found, "PUT", upload.key, endpoint, expires_s, query, headers)
        upload.parts.append(PartUrl(number, (number - 1) * upload.chunk_size, size, signed.url))
    return upload
