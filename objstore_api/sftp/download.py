"""A file that is open for reading. Reads near each other share one stream."""

from __future__ import annotations

from collections import deque
from time import monotonic

from objects.segments import Stream
from objects.services.files import entries
from objects.services.files.entries import Entry
from objstore_api.sftp.client import Client
from objstore_api.sftp.paths import Place
from objstore_api.sftp.reporting import Call
from objstore_core.base.errors import InternalError, StoreError

CONFIRM_EVERY_S = 1.0
# How far a read may be before or after the last one without a new stream.
_NEAR_BYTES = 2 << 20
# An estimate of what is kept here, and of what the stream reads ahead.
_BUFFER_BYTES = 12 << 20


class Download:
    def __init__(self, client: Client, place: Place, entry: Entry) -> None:
        self.place, self.entry = place, entry
        self._client, self._size = client, entry.size or 0
        self._call: Call | None = None
        self._stream: Stream | None = None
        # The file's bytes from `_start` to `_stop`.
        self._pieces: deque[memoryview] = deque()
        self._start = self._stop = 0
        self._confirmed_at = monotonic()

    async def read(self, offset: int, length: int) -> list[memoryview]:
        """Fewer bytes only at the end of the file."""
        stop = min(offset + length, self._size)
        if offset >= stop:
            return []
        try:
            if monotonic() - self._confirmed_at >= CONFIRM_EVERY_S:
                await self._client.call(entries.confirm_read, self.place)
                self._confirmed_at = monotonic()
            if self._stream is None or not self._start <= offset <= self._stop + _NEAR_BYTES:
                await self._seek(offset)
            try:
                await self._fill(offset, stop)
            except StoreError as error:
                if error.public.status < 500:
                    raise
                # The stream can end while the client pauses, or when the bucket moves.
                await self._seek(offset)
                await self._fill(offset, stop)
        except StoreError:
            await self.close()
            raise
        found, position = [], self._start
        for piece in self._pieces:
            if position < stop and position + len(piece) > offset:
                found.append(piece[max(0, offset - position) : stop - position])
            position += len(piece)
        return found

    async def close(self) -> None:
        call, stream, self._call, self._stream = self._call, self._stream, None, None
        self._pieces.clear()
        if call is not None:
            self._client.release(min(self._size, _BUFFER_BYTES))
            self._client.reporter.add(call)
        if stream is not None:
            await stream.close()

    async def _seek(self, offset: int) -> None:
        await self.close()
        await self._client.reserve(min(self._size, _BUFFER_BYTES))
        self._call = call = self._client.begin(entries.read_file, self.place)
        self._stream = await self._client.run(call, revision=self.entry.revision, start=offset)
        self._start = self._stop = offset

    async def _fill(self, offset: int, stop: int) -> None:
        assert self._call is not None
        assert self._stream is not None
        while self._stop < stop:
            piece = await self._client.guard(self._call, self._stream.next())
            if not piece:
                self._call.error = InternalError("The file's data ended too early.")
                raise self._call.error
            self._pieces.append(memoryview(piece))
            self._stop += len(piece)
        while self._start + len(self._pieces[0]) < offset - _NEAR_BYTES:
            self._start += len(self._pieces.popleft())
        self._call.bytes_out += stop - offset
