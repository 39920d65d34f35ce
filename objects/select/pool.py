"""A bounded pool of query workers, which start on first use and end when they are idle.

Server processes import this module, so it must not import the engine or its libraries.
"""

from __future__ import annotations

import asyncio
import socket
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from objects.select.protocol import HEADER, Kind
from objects.select.slots import Slots, TenantId
from objstore_core.base import errors
from objstore_core.base.config import Select
from objstore_core.base.isolation import python_command
from objstore_core.base.observability import metrics


class Worker:
    """A worker process and the server's end of its socket."""

    def __init__(
        self,
        process: subprocess.Popen[bytes],
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        self.process = process
        # Set by its user once the query has ended in an orderly way.
        self.is_reusable = False
        self._reader = reader
        self._writer = writer

    @classmethod
    async def start(cls, memory_bytes: int) -> Worker:
        ours, theirs = socket.socketpair()
        reader, writer = await asyncio.open_unix_connection(sock=ours, limit=256 << 10)
        try:
            # In a thread, because the runner reports the end of a child of the main one as a crash.
            process = await asyncio.to_thread(_spawn, theirs, memory_bytes)
        except BaseException:
            writer.close()  # a process that starts after all finds it closed, and exits
            raise
        metrics.select_workers.add()
        return cls(process, reader, writer)

    async def send(self, kind: Kind, payload: bytes | bytearray | memoryview) -> None:
        """Raises `QueryWorkerFailed` if the process has ended, as `receive` does."""
        if self._writer.is_closing():
            raise errors.QueryWorkerFailed()
        try:
            self._writer.write(HEADER.pack(kind, len(payload)) + payload)
            await self._writer.drain()
        except OSError as error:
            raise errors.QueryWorkerFailed() from error

    async def receive(self) -> tuple[Kind, bytes]:
        try:
            kind, length = HEADER.unpack(await self._reader.readexactly(HEADER.size))
            return Kind(kind), await self._reader.readexactly(length)
        except (OSError, EOFError) as error:
            raise errors.QueryWorkerFailed() from error

    def kill(self) -> asyncio.Future[int]:
        """The future completes when the process has been reaped."""
        self.process.kill()
        self._writer.transport.abort()
        metrics.select_workers.add(by=-1)
        return asyncio.get_running_loop().run_in_executor(None, self.process.wait)


def _spawn(connection: socket.socket, memory_bytes: int) -> subprocess.Popen[bytes]:
    with connection:
        return subprocess.Popen(
            [*python_command("objects.select"), str(connection.fileno()), str(memory_bytes)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=[connection.fileno()],
        )


class WorkerPool:
    """The workers of one server process."""

    def __init__(self, settings: Select) -> None:
        self.settings = settings
        self.workers: set[Worker] = set()
        self._idle: dict[Worker, asyncio.TimerHandle] = {}
        self.slots = Slots(settings)

    @asynccontextmanager
    async def worker(self, tenant: TenantId) -> AsyncIterator[Worker]:
        """Borrow a worker. It is killed afterwards unless it has been marked reusable.

        Raises `SlowDown` if too many queries are waiting, or if none comes free in time.
        """
        async with self.slots.hold(tenant):
            worker = self._take_idle() or await Worker.start(self.settings.memory_bytes)
            self.workers.add(worker)
            worker.is_reusable = False
            try:
                yield worker
            finally:
                self._give_back(worker)

    async def close(self) -> None:
        """End every worker. Queries that are running fail."""
        await asyncio.gather(*[self._end(worker) for worker in list(self.workers)])

    def _take_idle(self) -> Worker | None:
        while self._idle:
            worker, timer = self._idle.popitem()
            timer.cancel()
            if worker.process.poll() is None:
                return worker
            self._end(worker)
        return None

    def _give_back(self, worker: Worker) -> None:
        if worker not in self.workers:
            return  # the pool has been closed
        if worker.is_reusable:
            loop = asyncio.get_running_loop()
            self._idle[worker] = loop.call_later(self.settings.idle_s, self._end, worker)
        else:
            self._end(worker)

    def _end(self, worker: Worker) -> asyncio.Future[int]:
        self.workers.remove(worker)
        if timer := self._idle.pop(worker, None):
            timer.cancel()
        return worker.kill()
