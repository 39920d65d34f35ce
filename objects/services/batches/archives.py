"""Unpacking an uploaded tar archive into objects.

The archive is verified, and each entry is checked and authorized, before the first one is stored.
A later failure, such as a full quota, leaves the objects that were stored until then.
"""

from __future__ import annotations

import asyncio
import errno
import mimetypes
import posixpath
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from tarfile import TarInfo

from objects.access import auditing, authorization
from objects.access.operations import OPERATIONS
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.ingest.digests import Hashing
from objects.metadata.found import Found
from objects.services.access_logs import recording
from objects.services.versions import write
from objects.store import Store
from objects.values.draft import Draft
from objects.values.validation import STORED_HEADERS, check_object
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidRequest,
    NoSuchBucket,
    OperationNotImplemented,
    SlowDown,
    StorageFull,
    StoreError,
)
from objstore_core.base.io import progress, transfers
from objstore_core.base.io.streams import PIECE, Body, Whole
from objstore_core.base.io.tar_reader import TarReader
from objstore_core.base.io.unannounced import Spool

MAX_ENTRIES = 100_000
# Archives that one process holds in temporary files.
MAX_CONCURRENT = 8
_WRITES_AT_ONCE = 32
# The entries that are being written. The rest is for the one being read, and for bzip2.
_WRITING_BYTES, _MEMORY_BYTES = 4 * PIECE, 10 * PIECE
_PAX_METADATA = "minio.metadata."
_META = "x-amz-meta-"
_unpacking = 0


@dataclass(frozen=True, kw_only=True)
class Options:
    """`skips_refused` leaves out the entries that are invalid or denied, instead of failing."""

    prefix: str = ""
    skips_directories: bool = False
    skips_refused: bool = False


async def unpack(
    store: Store, who: Requester, bucket: str, body: Body, draft: Draft, options: Options
) -> str:
    """Store each entry as PutObject would. Returns the archive's ETag.

    The digests of `draft` are the archive's, and the rest applies to each object.
    """
    await transfers.admit(_MEMORY_BYTES)  # now, or load could refuse one of the later entries
    with _slot(), closing(await asyncio.to_thread(Spool, store.config.home / "tmp")) as spool:
        etag = await _receive(store, body, draft, spool)
        # The request's own look-up may be old, and no commit would check it again.
        who = Requester(who.credential, who.client)
        found = await authorization.find(store, who, bucket)
        if found.bucket is None:
            raise NoSuchBucket(bucket_name=bucket)
        unpacking = _Unpacking(store, who, found, draft, options)
        await unpacking.check(await _open(store, spool))
        await unpacking.write(await _open(store, spool))
    return etag


@contextmanager
def _slot() -> Iterator[None]:
    global _unpacking
    if _unpacking >= MAX_CONCURRENT:
        raise SlowDown("Too many archives are being unpacked.")
    _unpacking += 1
    try:
        yield
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise StorageFull("The gateway's directory for temporary files is full.") from error
        raise
    finally:
        _unpacking -= 1


async def _receive(store: Store, body: Body, draft: Draft, spool: Spool) -> str:
    with Hashing(draft, store.intake.threads, store.intake.together) as hashing:
        while piece := await body.read():
            await hashing.feed(piece)
            await asyncio.to_thread(spool.writelines, [piece])
        etag, _ = await hashing.verify(draft, body.trailer)
    return etag


async def _open(store: Store, spool: Spool) -> TarReader:
    await asyncio.to_thread(spool.rewind)
    return await asyncio.to_thread(TarReader, spool.read, store.config.limits.put_bytes)


class _Content:
    """The content of the archive's current entry, as a body."""

    def __init__(self, archive: TarReader, entry: TarInfo) -> None:
        self._archive = archive
        self.length: int | None = entry.size if entry.isfile() else 0
        self.trailer: dict[str, str] = {}
        self._left = self.length

    async def read(self) -> bytes:
        piece = await asyncio.to_thread(self._archive.read) if self._left else b""
        self._left -= len(piece)
        progress.advance()
        return piece

    async def skip(self) -> None:
        while await self.read():
            pass


class _Unpacking:
    def __init__(
        self, store: Store, who: Requester, found: Found, draft: Draft, options: Options
    ) -> None:
        assert found.bucket is not None
        self._store, self._who, self._found, self._options = store, who, found, options
        self._bucket = found.bucket
        of_entries = {n: v for n, v in draft.headers.items() if n in ("cache-control", "expires")}
        self._draft = replace(
            draft, headers=of_entries, content_md5=None, sha256=None, checksum=None
        )
        self._writes: dict[str, asyncio.Task[None]] = {}
        self._sizes: dict[str, int] = {}

    async def check(self, archive: TarReader) -> None:
        count = 0
        while entry := await asyncio.to_thread(archive.next_entry):
            count += 1
            if count > MAX_ENTRIES:
                raise InvalidRequest(f"An archive has at most {MAX_ENTRIES} entries.")
            await self._plan(entry, audits=True)
            await _Content(archive, entry).skip()

    async def write(self, archive: TarReader) -> None:
        try:
            while entry := await asyncio.to_thread(archive.next_entry):
                content = _Content(archive, entry)
                if planned := await self._plan(entry):
                    await self._start(*planned, content)
                await content.skip()
            while self._writes:
                await self._finish_oldest()
        finally:
            # Their commits may be under way, and the response must not come before them.
            await asyncio.gather(*self._writes.values(), return_exceptions=True)

    async def _start(self, key: str, draft: Draft, content: _Content) -> None:
        # Of two entries with one name, the later one must become the current version.
        while (
            key in self._writes
            or len(self._writes) >= _WRITES_AT_ONCE
            or sum(self._sizes.values()) > _WRITING_BYTES - PIECE
        ):
            await self._finish_oldest()
        if (content.length or 0) > PIECE:
            await self._put(key, content, draft)
        else:
            body = Whole(await content.read())
            self._sizes[key] = len(body.content)
            self._writes[key] = asyncio.create_task(self._put(key, body, draft))

    async def _finish_oldest(self) -> None:
        key = next(iter(self._writes))
        del self._sizes[key]
        await self._writes.pop(key)

    async def _put(self, key: str, body: Body, draft: Draft) -> None:
        who = Requester(self._who.credential, self._who.client, confined_to=self._bucket.id)
        written = await write.put(self._store, who, self._bucket.name, key, body, draft)
        recording.add_step(
            self._store,
            who,
            self._found,
            "BATCH.PUT.OBJECT",
            key,
            version_id=written.version_id,
            object_size=body.length,
        )

    async def _plan(self, entry: TarInfo, *, audits: bool = False) -> tuple[str, Draft] | None:
        """The key and the draft of an entry; None if it is left out."""
        if entry.isdir() and (self._options.skips_directories or not _segments(entry.name)):
            return None
        key = entry.name
        try:
            key = _key_of(entry, self._options.prefix)
            draft = _draft_of(entry, self._draft)
            check_object(key, draft)
            authorization.check_operation(
                self._who, OPERATIONS["PutObject"], key, Parameters.of_draft(draft), self._found
            )
        except StoreError as error:
            if audits:
                context = auditing.context_of(self._who)
                await auditing.denial(self._store, context, self._bucket, error, key)
            if self._options.skips_refused:
                return None
            raise type(error)(
                f"The archive's entry {entry.name!a:.200}: {error.message}"
            ) from error
        return key, draft


def _segments(path: str) -> list[str]:
    return [segment for segment in path.split("/") if segment not in ("", ".")]


def _key_of(entry: TarInfo, prefix: str) -> str:
    if not (entry.isfile() or entry.isdir()):
        raise InvalidArgument("Only files and directories can be unpacked, not links or devices.")
    segments = _segments(prefix) + _segments(entry.name)
    if ".." in segments or not _segments(entry.name):
        raise InvalidArgument("A name must not be empty or contain `..`.")
    key = "/".join(segments) + ("/" if entry.isdir() else "")
    try:
        key.encode()
    except UnicodeEncodeError:
        raise InvalidArgument("A name must be in UTF-8.") from None
    return key


def _draft_of(entry: TarInfo, common: Draft) -> Draft:
    """minio-go sends an object's headers as extended attributes."""
    guessed = mimetypes.types_map.get(posixpath.splitext(entry.name)[1].lower())
    headers = {**common.headers, "content-type": guessed or "application/octet-stream"}
    metadata = dict(common.metadata)
    for attribute, text in entry.pax_headers.items():
        if not attribute.startswith("minio."):
            continue
        name = attribute.removeprefix(_PAX_METADATA).lower()
        value = text.encode(errors="surrogateescape").decode("latin-1")
        if name.startswith(_META):
            metadata[name.removeprefix(_META)] = value
        elif name in STORED_HEADERS:
            headers[name] = value
        else:
            raise OperationNotImplemented(f"The attribute {attribute!a:.100} is not implemented.")
    return replace(common, headers=headers, metadata=metadata)
