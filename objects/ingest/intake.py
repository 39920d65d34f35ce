"""Bodies on their way in: gathered or streamed, hashed, judged, made durable.

Here: appending and streaming. Not here: digests and what the client claimed of them (digests),
memory (upload), segments themselves (storage_nodes), the commit (write, multipart).

Promise: a body below `inline_from` is complete before its first byte enters a segment, and every
body is verified before it is returned for its commit. What was refused leaves nothing that could
be named.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Executor
from functools import partial
from pathlib import Path
from typing import TypeVar
from uuid import UUID

from objects.ingest.digests import Hashing, verify_small
from objects.ingest.hashed_together import Together
from objects.ingest.spool import Spool
from objects.ingest.upload import RECEIVING as RECEIVING
from objects.ingest.upload import Upload
from objects.segments import Payload, Segments, Stored
from objects.values.chunks import Encryptor
from objects.values.draft import Draft
from objstore_core.base import failpoints
from objstore_core.base.errors import (
    MissingContentLength,
    NotEnoughDrives,
    QuorumNotMet,
    SegmentClosed,
    SlowDown,
    StorageFull,
)
from objstore_core.base.hashing.md5 import native_kernel
from objstore_core.base.host_limits import cores
from objstore_core.base.io.streams import SMALL, Body, Whole
from objstore_core.base.io.threads import Hands
from storage_nodes.write.packs import LARGEST_PACKED

DURABLE = failpoints.declare(
    "put.durable", point="C4", doc="A body's bytes are durable, nothing names them yet."
)
_ATTEMPTS = 5

T = TypeVar("T")
# An ETag, and the checksum to keep.
_Digests = tuple[str, dict[str, str]]


DATABASE_FULL = (
    "The disk of the metadata database is nearly full. Writes resume when it has room again."
)


class Intake:
    """How bodies of one process come in."""

    __slots__ = ("_inline_from", "_spooling", "_spools", "segments", "threads", "together")

    def __init__(
        self,
        segments: Segments,
        threads: Executor,
        *,
        inline_from: int,
        memory_budget: int | None = None,
        spill: Path,
    ) -> None:
        """`memory_budget` is ignored, since all uploads of a process share one budget."""
        self.segments = segments
        self.threads = threads
        self.together = Together(threads, native_kernel(), cores())
        # Above what a pack takes, bodies are streamed even where they are not coded as they arrive.
        self._inline_from = min(inline_from, LARGEST_PACKED)
        self._spooling = Hands(2, "spool")
        self._spools = partial(Spool, spill, self._spooling)

    def close(self) -> None:
        """No more bodies will come."""
        self.together.close()
        self._spooling.close()

    async def take(
        self,
        body: Body,
        draft: Draft,
        *,
        policy: str,
        ack: str,
        name: UUID,
        encryptor: Encryptor | None = None,
    ) -> Taken:
        """Receive a body and make it durable. Size and digests are those of the plaintext."""
        if self.segments.is_database_full:
            await self.segments.make_room()
            if self.segments.is_database_full:
                raise StorageFull(DATABASE_FULL)
        try:
            return await self._take(body, draft, policy, ack, name, encryptor)
        except (NotEnoughDrives, QuorumNotMet) as error:
            if self.segments.is_full(policy, ack):
                raise StorageFull() from error
            raise
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise StorageFull("The gateway's directory for temporary files is full.") from error
            raise

    async def _take(
        self,
        body: Body,
        draft: Draft,
        policy: str,
        ack: str,
        name: UUID,
        encryptor: Encryptor | None,
    ) -> Taken:
        size = body.length
        if size is None:
            raise MissingContentLength()
        stored_size = size if encryptor is None else encryptor.stored_size
        if stored_size >= self._inline_from and size:
            return await self._stream(body, size, draft, policy, ack, encryptor)
        if type(body) is Whole and size <= SMALL:
            content = body.content
            etag, checksum = verify_small(content, draft, body.trailer)
            RECEIVING.hit()
            if encryptor is not None:
                content = encryptor.feed(content)
            taken = Taken(size, etag, checksum, content, self, policy, ack, name)
        else:
            return await self._gather(body, size, draft, policy, ack, name, encryptor)
        if size:
            try:
                await taken.append()
            except BaseException:
                taken.close()
                raise
        return taken

    async def _gather(
        self,
        body: Body,
        size: int,
        draft: Draft,
        policy: str,
        ack: str,
        name: UUID,
        encryptor: Encryptor | None,
    ) -> Taken:
        upload = Upload(size if encryptor is None else encryptor.stored_size, None, self._spools)
        taken = Taken(size, "", None, upload, self, policy, ack, name)
        try:
            with Hashing(draft, self.threads, self.together, size) as hashing:
                await upload.receive(body, hashing, encryptor)
                verify = hashing.verify(draft, body.trailer)
                digests = (await _verify_during(taken.append, verify))[1] if size else await verify
                taken.etag, taken.checksum = digests
        except BaseException:
            taken.close()
            raise
        return taken

    async def _stream(
        self,
        body: Body,
        size: int,
        draft: Draft,
        policy: str,
        ack: str,
        encryptor: Encryptor | None,
    ) -> Taken:
        stored_size = size if encryptor is None else encryptor.stored_size
        writer = await self.segments.write(policy, ack, stored_size)
        upload = Upload(stored_size, writer, self._spools)
        try:
            with Hashing(draft, self.threads, self.together, size) as hashing:
                await upload.receive(body, hashing, encryptor)
                verify = hashing.verify(draft, body.trailer)
                stored, (etag, checksum) = await _verify_during(upload.finish, verify)
        except BaseException:
            await upload.abandon()
            raise
        finally:
            upload.close()
        DURABLE.hit()
        taken = Taken(size, etag, checksum, None, self, policy, ack, None)
        taken.stored = stored
        return taken


async def _verify_during(
    write: Callable[[], Awaitable[T]], verify: Coroutine[None, None, _Digests]
) -> tuple[T, _Digests]:
    """The drives write while the digests finish. What is then refused is never committed."""
    verifying = asyncio.create_task(verify)
    try:
        await asyncio.sleep(0)  # the digests take longer, so they start first
        if verifying.done():
            verifying.result()
        return await write(), await verifying
    finally:
        if not verifying.cancel() and not verifying.cancelled():
            verifying.exception()


class Taken:
    """A durable body that nothing names yet. `close` when its commit's outcome is known."""

    __slots__ = (
        "_ack", "_intake", "_name", "_payload", "_policy", "checksum", "etag",
        "size", "stored", "was_read_back",
    )  # fmt: skip

    def __init__(
        self,
        size: int,
        etag: str,
        checksum: dict[str, str] | None,
        payload: Payload | Upload | None,
        intake: Intake,
        policy: str,
        ack: str,
        name: UUID | None,
        held: int = 0,
    ) -> None:
        self.size = size
        self.etag = etag
        self.checksum = checksum
        self.stored: list[Stored] = []
        self._payload = payload
        self._intake = intake
        self._policy = policy
        self._ack = ack
        self._name = name
        self.was_read_back = False

    @property
    def extents(self) -> list[tuple[UUID, int, int | None, int, int]]:
        """The extents in the commit's form: segment, offset, record_size, skip, length."""
        return [(one.segment_id, one.offset, one.record_size, 0, one.length) for one in self.stored]

    async def append_again(self) -> None:
        """Append to another segment: no commit can name the one it was appended to."""
        for one in self.stored:
            self._intake.segments.refused(one.segment_id)
        await self.append()
        if self.was_read_back:
            await self.read_back()

    async def read_back(self) -> None:
        """Verify the body on the drives, now and whenever it is appended again."""
        self.was_read_back = True
        await self._intake.segments.read_back(self.stored, self._policy)

    async def append(self) -> None:
        """Append to an open segment."""
        self._settle()
        kept = self._payload
        assert kept is not None
        assert self._name is not None
        payload = await kept.pieces() if isinstance(kept, Upload) else kept
        for _ in range(_ATTEMPTS):
            try:
                stored = await self._intake.segments.append(
                    self._policy, self._ack, self._name, payload
                )
            except SegmentClosed:
                continue
            self.stored = [stored]
            if isinstance(kept, Upload):
                kept.rest()
            DURABLE.hit()
            return
        raise SlowDown()

    @property
    def may_append_again(self) -> bool:
        return self._payload is not None

    def close(self) -> None:
        """The commit has succeeded or failed: the segment's owner need not wait, memory is free."""
        self._settle()
        if self._payload is not None and not isinstance(self._payload, bytes | list):
            self._payload.close()
        self._payload = None

    def _settle(self) -> None:
        for one in self.stored:
            one.settle()
