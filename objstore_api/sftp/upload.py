"""A file that is open for writing. It becomes an object only if every write succeeded."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress

from objects.services.files import uploads
from objects.services.files.changes import EXISTS
from objects.services.files.entries import REPLACED, Entry
from objects.services.multipart_uploads.concurrent_upload import MAX_PARTS
from objstore_api.sftp.client import Client
from objstore_api.sftp.paths import Place
from objstore_api.sftp.wire import Attributes, Mode
from objstore_core.base.errors import (
    EntityTooLarge,
    InvalidRequest,
    NoSuchKey,
    OperationNotImplemented,
    PreconditionFailed,
    StoreError,
)
from objstore_core.base.io import progress
from objstore_core.base.io.streams import PIECE

PART_BYTES = 8 << 20
# Writes that wait for an earlier one. Each counts with the overhead of its Python objects.
MAX_EARLY_BYTES, _OVERHEAD_BYTES = 64 << 20, 256
_IN_FLIGHT_BYTES = 24 << 20
_ONLY_WHOLE = "An object cannot be changed in place or appended to. Upload the whole file."


class Part:
    """The bytes of one part, as a `Body`."""

    def __init__(self) -> None:
        self.length = 0
        self.trailer: dict[str, str] = {}
        self._pieces: list[bytes] = []
        self._tail = bytearray()
        self._next = 0

    def append(self, data: memoryview) -> None:
        self.length += len(data)
        if len(self._tail) + len(data) > PIECE:
            self._flush()
        self._tail += data

    def rewind(self) -> None:
        self._flush()
        self._next = 0

    async def read(self) -> bytes:
        progress.advance()
        self._next += 1
        return self._pieces[self._next - 1] if self._next <= len(self._pieces) else b""

    def _flush(self) -> None:
        if self._tail:
            self._pieces.append(bytes(self._tail))
            self._tail = bytearray()


class Upload:
    def __init__(self, client: Client, place: Place, mode: Mode, present: Entry | None) -> None:
        self.place = place
        # Many clients close a file whose writes have failed.
        self.failure: StoreError | None = None
        self._client, self._appends = client, Mode.APPEND in mode
        self._is_exclusive, self._present = Mode.EXCLUSIVE in mode, present
        self._is_truncated = Mode.TRUNCATE in mode
        # The file is incomplete with fewer bytes: those that it had, or that the client announced.
        self._least_bytes = (present.size or 0) if present and not self._is_truncated else 0
        self._modified_s: int | None = None
        self._size, self._part = 0, Part()
        self._early: dict[int, bytes] = {}
        self._early_bytes = 0
        self._upload_id: str | None = None
        self._storing: deque[asyncio.Task[str]] = deque()
        self._etags: list[str] = []

    @classmethod
    async def open(cls, client: Client, place: Place, mode: Mode) -> Upload:
        """Refuses all that it can now, since some clients ignore an error at the close."""
        if place.is_root or not place.key:
            raise InvalidRequest("A file needs a name inside a bucket.")
        place.require_file_name()
        present = await client.call(uploads.prepare_write, place)
        if present is None and Mode.CREATE not in mode:
            raise NoSuchKey()
        if present is not None and Mode.EXCLUSIVE in mode:
            raise PreconditionFailed(EXISTS)
        # Without these flags it may be scp, which writes a whole file and truncates it afterwards.
        is_edit = Mode.TRUNCATE not in mode and mode & (Mode.APPEND | Mode.READ)
        if present is not None and present.size and is_edit:
            raise OperationNotImplemented(_ONLY_WHOLE)
        return cls(client, place, mode, present)

    @property
    def entry(self) -> Entry:
        return Entry(size=max(self._size, self._least_bytes), modified_s=self._modified_s)

    async def write(self, offset: int, data: memoryview) -> None:
        if self.failure is not None:
            raise self.failure
        if not data:
            return
        if offset != self._size and not self._appends:
            await self._keep_for_later(offset, data)
            return
        await self._append(data)
        while (early := self._early.pop(self._size, None)) is not None:
            self._early_bytes -= len(early) + _OVERHEAD_BYTES
            self._client.release(len(early) + _OVERHEAD_BYTES)
            await self._append(memoryview(early))

    def set(self, given: Attributes) -> None:
        if given.size is not None:
            ends = (offset + len(data) for offset, data in self._early.items())
            if given.size < max((self._size, *ends)):
                self.failure = OperationNotImplemented("Written bytes cannot be truncated.")
                raise self.failure
            self._least_bytes, self._is_truncated = given.size, True
        if given.modified_s is not None:
            self._modified_s = given.modified_s

    async def commit(self) -> None:
        """Make the file visible. `close` must follow in any case."""
        if self.failure is not None:
            raise self.failure
        if self._early or self._size < self._least_bytes:
            raise OperationNotImplemented(
                f"The file was not stored, because its writes overlap or leave a gap. {_ONLY_WHOLE}"
            )
        # Without truncation, the client means to keep any bytes that it has not seen.
        overwrites = self._is_truncated and not self._is_exclusive
        replaces = self._present.etag if self._present else ""
        call = self._client.call
        how = {"modified_s": self._modified_s, "overwrites": overwrites, "replaces": replaces}
        try:
            if self._upload_id is None:
                await call(uploads.write_file, self.place, body=self._part, **how)
                return
            await self._send_part()
            await self._wait_for_parts(0)
            parts = {"upload_id": self._upload_id, "etags": self._etags}
            await call(uploads.complete_upload, self.place, **parts, **how)
            self._upload_id = None
        except PreconditionFailed:
            raise PreconditionFailed(REPLACED if replaces else EXISTS) from None

    async def close(self) -> None:
        """Drop whatever has not been committed."""
        self._client.release(self._part.length + self._early_bytes)
        self._part, self._early, self._early_bytes = Part(), {}, 0
        await asyncio.gather(*self._storing, return_exceptions=True)
        if self._upload_id is not None:
            with suppress(StoreError):  # it is reported, and the upload stays listed in S3
                await self._client.call(uploads.abort_upload, self.place, upload_id=self._upload_id)

    async def _keep_for_later(self, offset: int, data: memoryview) -> None:
        is_edit = self._least_bytes and not self._is_truncated
        if offset < self._size or offset in self._early or is_edit:
            raise OperationNotImplemented(_ONLY_WHOLE)
        cost = len(data) + _OVERHEAD_BYTES
        if max(self._early_bytes + cost, offset - self._size) > MAX_EARLY_BYTES:
            raise OperationNotImplemented(
                f"Writes may be at most {MAX_EARLY_BYTES >> 20} MiB out of order."
            )
        await self._client.reserve(cost)
        self._early[offset] = bytes(data)
        self._early_bytes += cost

    async def _append(self, data: memoryview) -> None:
        while data:
            if self._part.length == self._part_bytes():
                await self._send_part()
            room = self._part_bytes() - self._part.length
            taken, data = data[:room], data[room:]
            await self._client.reserve(len(taken))
            self._part.append(taken)
            self._size += len(taken)

    def _part_bytes(self) -> int:
        """Later parts are larger, so that a file can have 1 TiB."""
        sent, limits = len(self._etags) + len(self._storing), self._client.store.config.limits
        if sent >= MAX_PARTS:
            raise EntityTooLarge("The file is too large for SFTP. Upload it through S3.")
        wanted = PART_BYTES * (1, 4, 16)[min(sent // 1000, 2)]
        return min(max(wanted, limits.part_min_bytes), limits.put_bytes)

    async def _send_part(self) -> None:
        if self._upload_id is None:
            self._upload_id = await self._client.call(uploads.begin_upload, self.place)
        await self._wait_for_parts(min(2, max(0, _IN_FLIGHT_BYTES // self._part_bytes() - 1)))
        part, self._part = self._part, Part()
        number = len(self._etags) + len(self._storing) + 1
        self._storing.append(asyncio.create_task(self._store(number, part)))

    async def _wait_for_parts(self, most_left: int) -> None:
        while len(self._storing) > most_left:
            self._etags.append(await self._storing.popleft())

    async def _store(self, number: int, part: Part) -> str:
        named = {"upload_id": self._upload_id, "number": number}
        try:
            return await self._client.call(uploads.write_part, self.place, body=part, **named)
        except StoreError as error:
            self.failure = error
            raise
        finally:
            self._client.release(part.length)
