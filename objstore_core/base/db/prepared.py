"""One prepared statement on one connection, with as little between us and libpq as will do.

Here: preparing once, sending parameters already in text form, waiting for the answer, rows as
tuples. Not here: connections and what a lost one means (objstore_core.base.db.pools). psycopg's own
cursors do all this for any statement; the two statements every request waits for are worth doing it
for themselves: an eighth of the client's time at one question per batch.

Promise: an error of the server is raised as psycopg's class for its SQLSTATE; a connection that is
lost raises `psycopg.OperationalError` without one.
"""

from __future__ import annotations

import asyncio
import select
from collections.abc import Sequence
from typing import Any

import psycopg
from psycopg import abc, errors
from psycopg.adapt import Transformer
from psycopg.pq import ExecStatus

Row = tuple[Any, ...]

_GOOD = (ExecStatus.TUPLES_OK, ExecStatus.COMMAND_OK)


class Prepared:
    """The prepared statements of one connection, which nobody else uses meanwhile.

    Adding a socket to the event loop and removing it takes seven system calls. With
    `keeps_watching` it stays there, and `unwatch` must precede any other use of the connection.
    """

    __slots__ = ("_awaited", "_connection", "_keeps_watching", "_statements", "_watched")

    def __init__(
        self, connection: psycopg.AsyncConnection[Row], *, keeps_watching: bool = False
    ) -> None:
        self._keeps_watching = keeps_watching
        self._watched: tuple[asyncio.AbstractEventLoop, int] | None = None
        self._awaited: tuple[asyncio.Future[None], list[Any]] | None = None
        self._connection = connection
        # Each statement's name, and the transformer that has the loaders of its columns.
        self._statements: dict[bytes, tuple[bytes, abc.Transformer | None]] = {}

    async def run(
        self, statement: bytes, parameters: Sequence[bytes | None], timeout_s: float
    ) -> list[Row]:
        """All rows of a statement with $1, $2, ...; parameters are in PostgreSQL's text form."""
        pgconn = self._connection.pgconn
        try:
            if statement not in self._statements:
                name = b"hot%d" % len(self._statements)
                pgconn.send_prepare(name, statement)
                await self._answer(timeout_s)
                self._statements[statement] = name, None
            name, transformer = self._statements[statement]
            pgconn.send_query_prepared(name, parameters)
            result = await self._answer(timeout_s)
        except BaseException:
            self.unwatch()  # libpq may have closed the socket
            raise
        if transformer is None:
            transformer = Transformer.from_context(self._connection)
            transformer.set_pgresult(result)
            self._statements[statement] = name, transformer
        else:
            transformer.set_pgresult(result, set_loaders=False)
        try:
            return transformer.load_rows(0, result.ntuples, tuple)
        finally:
            transformer.set_pgresult(None, set_loaders=False)

    def unwatch(self) -> None:
        """Take the socket out of the event loop."""
        if self._watched is not None:
            (loop, socket), self._watched = self._watched, None
            if not loop.is_closed():
                loop.remove_reader(socket)

    async def _answer(self, timeout_s: float) -> Any:
        """The result of what was sent, once the server is ready for more."""
        results: list[Any] = []
        await self._wait(results, timeout_s)
        for result in results:
            if result.status not in _GOOD:
                raise errors.error_from_result(result)
        if not results:
            raise psycopg.OperationalError("the connection was lost")
        return results[-1]

    def _collect(self, results: list[Any]) -> bool:
        """Add the results that have arrived; whether those were all."""
        pgconn = self._connection.pgconn
        pgconn.consume_input()
        while not pgconn.is_busy():
            if (result := pgconn.get_result()) is None:
                return True
            results.append(result)
        return False

    async def _wait(self, results: list[Any], timeout_s: float) -> None:
        pgconn = self._connection.pgconn
        loop = asyncio.get_running_loop()
        socket = pgconn.socket
        done: asyncio.Future[None] = loop.create_future()

        if self._watched != (loop, socket):
            self.unwatch()
            loop.add_reader(socket, self._on_readable, socket)
            self._watched = loop, socket
        self._awaited = done, results
        timer = loop.call_later(timeout_s, _time_out, done)
        try:
            while pgconn.flush() and not done.done():
                # What does not fit the socket goes when the server has read; what it says is read
                # meanwhile, so that neither waits for the other.
                await _writable_or(done, loop, socket)
            await done
        finally:
            timer.cancel()
            self._awaited = None
            if not self._keeps_watching:
                self.unwatch()

    def _on_readable(self, socket: int) -> None:
        if self._awaited is None or self._awaited[0].done():
            self.unwatch()  # the server is closing the connection; its next user finds that out
            return
        done, results = self._awaited
        try:
            # After a reset, uvloop calls this only once, though data may precede the error.
            while not self._collect(results):
                if not _has_event(socket):
                    return
            done.set_result(None)
        except psycopg.OperationalError as why:
            self.unwatch()
            done.set_exception(why)


def _time_out(done: asyncio.Future[None]) -> None:
    if not done.done():
        done.set_exception(TimeoutError())


def _has_event(socket: int) -> bool:
    poll = select.poll()
    poll.register(socket, select.POLLIN)
    return bool(poll.poll(0))


async def _writable_or(
    done: asyncio.Future[None], loop: asyncio.AbstractEventLoop, socket: int
) -> None:
    """Wait until the socket takes more, or there is nothing to wait for any more."""
    free: asyncio.Future[None] = loop.create_future()
    loop.add_writer(socket, lambda: None if free.done() else free.set_result(None))
    try:
        await asyncio.wait([free, done], return_when=asyncio.FIRST_COMPLETED)
    finally:
        loop.remove_writer(socket)
        free.cancel()
