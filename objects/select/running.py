"""The server's side of a query: it feeds a worker, and passes on what the worker reports."""

from __future__ import annotations

import asyncio
import logging
import pickle
from collections.abc import Callable
from typing import Protocol

from objects.select.events import Counters, Event, KeepAlive, Progress, Records, Stats
from objects.select.pool import Worker, WorkerPool
from objects.select.protocol import COUNTERS, RANGE, Kind
from objects.select.request import SelectRequest
from objects.select.slots import TenantId
from objstore_core.base import clock, errors
from objstore_core.base.observability import metrics

log = logging.getLogger("objstore_select.running")

# The APIs also notice that a client has left only when they have something to send.
KEEP_ALIVE_S = 1.0
# How long the first event is held back while a worker starts and parses the SQL, so that a syntax
# error can still be an HTTP status.
_START_S = 10.0


class ObjectReader(Protocol):
    """The plaintext of the object that is queried."""

    size: int

    async def read(self, start: int, stop: int) -> bytes | bytearray | memoryview:
        """One or more bytes from the start of the range."""

    async def close(self) -> None: ...


class RunningQuery:
    """Starts a query. The caller takes events until `Stats` or an error, and must call `close`."""

    def __init__(
        self, pool: WorkerPool, tenant: TenantId, request: SelectRequest, reader: ObjectReader
    ) -> None:
        self._pool = pool
        self._tenant = tenant
        self._request = request
        self._reader = reader
        self._events: asyncio.Queue[Event | errors.StoreError] = asyncio.Queue(1)
        self._counters = Counters()
        self._is_parsing = False
        self._ahead: Event | None = None
        self._task = asyncio.create_task(self._run())

    async def begin(self) -> None:
        """Wait for the first event, and raise an error that comes before it."""
        try:
            deadline = clock.monotonic() + _START_S
            event = await self.next()
            while (
                isinstance(event, KeepAlive) and self._is_parsing and clock.monotonic() < deadline
            ):
                event = await self.next()
            self._ahead = event
        except BaseException:
            await self.close()
            raise

    async def next(self) -> Event:
        """The next event, within `KEEP_ALIVE_S`. Raises the `StoreError` of a query that failed."""
        if self._ahead is not None:
            ahead, self._ahead = self._ahead, None
            return ahead
        try:
            async with asyncio.timeout(KEEP_ALIVE_S):
                event = await self._events.get()
        except TimeoutError:
            return KeepAlive()
        if isinstance(event, errors.StoreError):
            raise event
        return event

    async def close(self) -> None:
        """Stop the query if it is still running."""
        if not self._task.done() and not self._task.cancelling():
            self._task.cancel()
        await asyncio.wait([self._task])

    async def _run(self) -> None:
        started, outcome = clock.monotonic(), "cancelled"
        last: Stats | errors.StoreError
        self._is_parsing = self._pool.slots.is_free_for(self._tenant)
        try:
            try:
                async with self._pool.worker(self._tenant) as worker:
                    last = await self._run_in_time(worker)
            finally:
                await self._reader.close()
            outcome = "completed"
        except Exception as error:
            last = error if isinstance(error, errors.StoreError) else errors.InternalError()
            outcome = _outcome(last)
            if outcome == "failed":
                log.exception("Select query failed")
        finally:
            metrics.select_queries.add((outcome,))
            metrics.select_duration.observe(clock.monotonic() - started)
            metrics.select_scanned_bytes.add(by=self._counters.bytes_scanned)
        await self._events.put(last)

    async def _run_in_time(self, worker: Worker) -> Stats:
        timeout_s = self._pool.settings.timeout_s
        try:
            async with asyncio.timeout(timeout_s) as limit:
                self._is_parsing = True
                query = pickle.dumps((self._request, self._reader.size, timeout_s))
                await worker.send(Kind.QUERY, query)
                return await self._serve(worker)
        except TimeoutError:
            if not limit.expired():
                raise
            raise errors.QueryTimeout(
                f"The query did not finish within {timeout_s:g} seconds. Split it with scan ranges."
            ) from None

    async def _serve(self, worker: Worker) -> Stats:
        while True:
            kind, payload = await worker.receive()
            self._is_parsing = False
            if kind is Kind.READ:
                await worker.send(Kind.DATA, await self._reader.read(*RANGE.unpack(payload)))
            elif kind is Kind.RECORDS:
                metrics.select_returned_bytes.add(by=len(payload))
                await self._events.put(Records(payload))
            elif kind is Kind.FAILED:
                code, _, message = payload.decode().partition(" ")
                worker.is_reusable = code != errors.QueryMemoryExceeded.code
                raise errors.StoreError.table[code](message)
            else:
                counters = COUNTERS.unpack(payload)
                self._counters = progress = Progress(*counters)
                worker.is_reusable = kind is Kind.DONE
                if self._request.progress:
                    await self._events.put(progress)
                if kind is Kind.DONE:
                    return Stats(*counters)


def _outcome(error: errors.StoreError) -> str:
    if isinstance(error, errors.SlowDown):
        return "rejected"
    if isinstance(error, errors.QueryTimeout | errors.QueryMemoryExceeded):
        return "over_limit"
    return "invalid" if error.status < 500 else "failed"


class EncodedEvents:
    """A query as the body of a response. It ends after `Stats` or after an error."""

    def __init__(
        self,
        query: RunningQuery,
        encode_event: Callable[[Event], bytes],
        encode_error: Callable[[errors.StoreError], bytes],
    ) -> None:
        self._query = query
        self._encode_event = encode_event
        self._encode_error = encode_error
        self._has_ended = False

    async def next(self) -> bytes:
        if self._has_ended:
            return b""
        try:
            event = await self._query.next()
        except errors.StoreError as error:
            self._has_ended = True
            return self._encode_error(error)
        self._has_ended = isinstance(event, Stats)
        return self._encode_event(event)

    async def close(self) -> None:
        await self._query.close()
