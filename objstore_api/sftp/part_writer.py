"""Stores a sequence of bytes as one object, in parts if it is large."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from typing import Any

from objects.services.files import uploads
from objects.services.files.partials import Partial
from objects.services.multipart_uploads.concurrent_upload import MAX_PARTS
from objstore_api.sftp.client import Client
from objstore_api.sftp.paths import Place
from objstore_core.base.errors import StoreError
from objstore_core.base.io import progress
from objstore_core.base.io.streams import PIECE

_IN_FLIGHT_BYTES = 24 << 20
# Later parts are larger, so that a file can have 1 TiB. There is a factor for each 1,000 parts.
_GROWTH = (1, 4, 16)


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


class PartWriter:
    """Of the `size` bytes appended so far, `stored_bytes` are durable."""

    def __init__(
        self, client: Client, place: Place, part_bytes: int, resumed: Partial | None = None
    ) -> None:
        self._client, self._place = client, place
        limits = client.store.config.limits
        self._sizes = [
            min(max(part_bytes * factor, limits.part_min_bytes), limits.put_bytes)
            for factor in _GROWTH
        ]
        self.max_bytes = 1000 * sum(map(self._part_bytes, range(0, MAX_PARTS, 1000)))
        self.size = self.stored_bytes = resumed.size if resumed else 0
        self.failure: StoreError | None = None
        self._upload_id = resumed.upload_id if resumed else None
        self._etags = list(resumed.etags) if resumed else []
        self._part = Part()
        self._storing: deque[asyncio.Task[str]] = deque()

    def needs_parts(self, size_bytes: int) -> bool:
        """Whether a file of this size will be a multipart upload."""
        return self._upload_id is not None or size_bytes > self._sizes[0]

    async def begin(self) -> None:
        """Create the multipart upload, unless there is one."""
        if self._upload_id is None:
            self._upload_id = await self._client.call(uploads.begin_upload, self._place)

    async def append(self, data: memoryview) -> None:
        """A part is sent only once a byte follows it, so an unfinished file never looks whole."""
        while data:
            if self._part.length == self._part_bytes(self._sent):
                await self._send_part()
            room = self._part_bytes(self._sent) - self._part.length
            taken, data = data[:room], data[room:]
            await self._client.reserve(len(taken))
            self._part.append(taken)
            self.size += len(taken)

    async def settle(self) -> None:
        """Wait until the parts under way are stored or have failed."""
        if self._storing:
            await asyncio.wait(self._storing)

    async def commit(self, **how: Any) -> None:
        """Make the bytes an object. `how` has the last arguments of `uploads.write_file`."""
        if self._upload_id is None:
            await self._client.call(uploads.write_file, self._place, body=self._part, **how)
            return
        await self._send_part()
        await self._wait_for_parts(0)
        parts = {"upload_id": self._upload_id, "etags": self._etags}
        await self._client.call(uploads.complete_upload, self._place, **parts, **how)
        self._upload_id = None

    async def close(self, *, keeps_parts: bool = False) -> None:
        """Release the memory, and drop or keep the parts that were not committed."""
        self._client.release(self._part.length)
        self._part = Part()
        await asyncio.gather(*self._storing, return_exceptions=True)
        with suppress(StoreError):  # it is reported, and an upload that is left expires
            if keeps_parts:
                await self.begin()  # `reput` fails unless it finds a file, even an empty one
            elif self._upload_id is not None:
                await self._client.call(
                    uploads.abort_upload, self._place, upload_id=self._upload_id
                )

    @property
    def _sent(self) -> int:
        return len(self._etags) + len(self._storing)

    def _part_bytes(self, index: int) -> int:
        return self._sizes[min(index // 1000, len(self._sizes) - 1)]

    async def _send_part(self) -> None:
        await self.begin()
        at_once = _IN_FLIGHT_BYTES // self._part_bytes(self._sent)
        await self._wait_for_parts(min(2, max(0, at_once - 1)))
        part, self._part = self._part, Part()
        self._storing.append(asyncio.create_task(self._store(self._sent + 1, part)))

    async def _wait_for_parts(self, most_left: int) -> None:
        while len(self._storing) > most_left:
            self._etags.append(await self._storing[0])
            self._storing.popleft()

    async def _store(self, number: int, part: Part) -> str:
        named = {"upload_id": self._upload_id, "number": number}
        try:
            etag = await self._client.call(uploads.write_part, self._place, body=part, **named)
        except StoreError as error:
            self.failure = error
            raise
        finally:
            self._client.release(part.length)
        self.stored_bytes += part.length
        return etag
