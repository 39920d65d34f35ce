"""The log lines of one process that wait for delivery. Use it from the store's event loop."""

from __future__ import annotations

import asyncio
import contextvars
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime

from buckets.configuration.access_logging import BucketLogging
from buckets.values import BucketView
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics

log = logging.getLogger(__name__)

FILE_BYTES = 4 << 20
MAX_BUFFERED_BYTES = 32 << 20
_RETRY_S = 5.0
_CLOSE_WITHIN_S = 5.0


@dataclass(eq=False)
class LogFile:
    source: BucketView
    settings: BucketLogging
    started: datetime
    content: bytearray = field(default_factory=bytearray)
    lines: int = 0
    is_due: asyncio.Event = field(default_factory=asyncio.Event)


Deliver = Callable[[LogFile], Awaitable[None]]


class LogBuffer:
    def __init__(self, interval_s: float) -> None:
        self._interval_s = interval_s
        self._open: dict[tuple[object, ...], LogFile] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._bytes = 0

    def add(
        self, source: BucketView, settings: BucketLogging, at: datetime, line: bytes, send: Deliver
    ) -> None:
        if self._bytes + len(line) > MAX_BUFFERED_BYTES:
            metrics.access_log_records.add(("dropped",))
            return
        # A file holds one day, so that it fits one partition.
        name = (source.id, settings, at.date())
        file = self._open.get(name)
        if file is None or file.is_due.is_set():
            file = self._open[name] = LogFile(source, settings, at)
            # Not in the request's context: the delivery is neither its write nor its progress.
            task = asyncio.create_task(self._run(name, file, send), context=contextvars.Context())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        file.content += line
        file.lines += 1
        self._bytes += len(line)
        if len(file.content) >= FILE_BYTES or self._bytes >= MAX_BUFFERED_BYTES // 2:
            file.is_due.set()

    async def flush(self, timeout_s: float = _CLOSE_WITHIN_S) -> None:
        """Deliver now, and give up on what is not delivered in time."""
        for file in self._open.values():
            file.is_due.set()
        if self._tasks:
            _, late = await asyncio.wait(self._tasks, timeout=timeout_s)
            for task in late:
                task.cancel()

    async def _run(self, name: tuple[object, ...], file: LogFile, send: Deliver) -> None:
        result = "dropped"
        try:
            with suppress(TimeoutError):
                await asyncio.wait_for(file.is_due.wait(), self._interval_s)
            if self._open.get(name) is file:
                del self._open[name]
            while (outcome := await _attempt(file, send)) is None:  # noqa: ASYNC110
                await asyncio.sleep(_RETRY_S)
            result = outcome
        finally:
            self._bytes -= len(file.content)
            metrics.access_log_records.add((result,), by=file.lines)


async def _attempt(file: LogFile, send: Deliver) -> str | None:
    """The result, or None if it is worth another try."""
    about = {"bucket": file.source.name, "target": file.settings.target_bucket}
    try:
        await send(file)
    except StoreError as error:
        log.warning("Access log was not delivered", extra=about | {"why": str(error)})
        is_temporary = error.public.status in (409, 503)
        return None if is_temporary else "refused"
    except Exception:
        log.exception("Access log was not delivered", extra=about)
        return "dropped"
    return "delivered"
