"""SelectObjectContent: runs SQL over a version that the requester may read."""

from __future__ import annotations

from objects.access.requester import Requester
from objects.select.request import SelectRequest
from objects.select.running import RunningQuery
from objects.services.versions import read
from objects.store import Store
from objstore_core.base.errors import InternalError
from objstore_core.base.io.progress import StallWatchdog
from objstore_core.base.ranges import ByteRange


async def start(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    version_id: str | None,
    customer_key: bytes | None,
    request: SelectRequest,
) -> RunningQuery:
    """Begin the query, which the caller must close. Errors before its first event are raised."""
    readable = await read.find(
        store, who, bucket, key, version_id, customer_key, operation="SelectObjectContent"
    )
    readable.require_restored()
    await readable.require_key(store)
    await readable.require_segments(store, ByteRange(0, readable.version.size))
    reader = _VersionReader(store, readable)
    query = RunningQuery(store.select_workers, readable.caller_tenant_id, request, reader)
    await query.begin()
    return query


class _VersionReader:
    """Reads by ranges, and keeps a stream open for as long as the worker reads on from it."""

    def __init__(self, store: Store, readable: read.Readable) -> None:
        self.size = readable.version.size
        self._store = store
        self._readable = readable
        self._stalls = StallWatchdog(store.config.s3.stall_timeout_s)
        self._reading: read.Reading | None = None
        self._position = 0

    async def read(self, start: int, stop: int) -> bytes | bytearray | memoryview:
        with self._stalls.watch():
            if self._reading is None or (start, stop) != (self._position, self._reading.stop):
                await self.close()
                self._reading = await self._readable.open(self._store, ByteRange(start, stop))
            piece = await self._reading.next()
        if not piece:
            raise InternalError("The object ended before its recorded size.")
        self._position = start + len(piece)
        return piece

    async def close(self) -> None:
        reading, self._reading = self._reading, None
        if reading is not None:
            await reading.close()
