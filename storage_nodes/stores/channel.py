"""The client's end of a data channel: pipelined requests, with no copy of their bytes."""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Sequence
from itertools import islice

import orjson

from objstore_core.base.errors import NodeUnreachable
from storage_nodes.formats.channel import RESPONSE
from storage_nodes.node.tls_socket import TlsSocket
from storage_nodes.stores.base import Buffer
from storage_nodes.stores.breaker import Breaker
from storage_nodes.stores.flushes import Flushes
from storage_nodes.stores.link import error_of

_BUFFERS_PER_CALL = 256
# One receive of this size takes in several small responses.
_RECEIVE_BYTES = 32 << 10
_MAX_ERROR_BYTES = 64 << 10


class Channel:
    """A broken connection fails its requests with `ConnectionError`; they may be repeated."""

    def __init__(
        self,
        connection: socket.socket | TlsSocket,
        breaker: Breaker,
        timeout_s: float,
        *,
        has_stat: bool,
    ) -> None:
        self.is_open, self.has_stat = True, has_stat
        self.pending: deque[tuple[asyncio.Future[int], Sequence[memoryview], float]] = deque()
        self._socket, self._breaker, self._timeout_s = connection, breaker, timeout_s
        self._loop = asyncio.get_running_loop()
        self._output: deque[memoryview] = deque()
        self._is_blocked = False
        self.flushes = Flushes()
        self._answered_at = 0.0
        self._header = bytearray(RESPONSE.size)
        # Where the next bytes go. `_length` is None while that is the header.
        self._input = deque([memoryview(self._header)])
        self._length: int | None = None
        self._error = bytearray()
        self._timer = self._loop.call_later(timeout_s, self._check_time)
        self._loop.add_reader(connection.fileno(), self._receive)

    def request(
        self, frame: Sequence[Buffer], places: Sequence[memoryview] = ()
    ) -> asyncio.Future[int]:
        """How many bytes were received into `places`. Cancelling does not release the buffers."""
        future: asyncio.Future[int] = self._loop.create_future()
        if not self.pending:
            self._breaker.watch(self._time_out)
        self.pending.append((future, places, self._loop.time()))
        if not self._output:
            self._loop.call_soon(self._send)
        self._output.extend(memoryview(part) for part in frame if part)
        return future

    def close(
        self, kind: type[Exception] = ConnectionError, why: str = "The channel closed."
    ) -> None:
        if not self.is_open:
            return
        self.is_open = False
        self._timer.cancel()
        self._breaker.forget(self._time_out)
        self._loop.remove_reader(self._socket.fileno())
        self._loop.remove_writer(self._socket.fileno())
        self._socket.close()
        for future, _, _ in self.pending:
            if not future.done():
                future.set_exception(kind(why))
        for queue in (self.pending, self._output, self._input):
            queue.clear()

    def _time_out(self) -> None:
        self.close(NodeUnreachable, "The node did not answer in time.")

    def _check_time(self) -> None:
        now = self._loop.time()
        # The node answers in order, so the time spent behind answered requests does not count.
        since = max(self.pending[0][2], self._answered_at) if self.pending else now
        if (deadline := self.flushes.deadline(since, self._timeout_s)) <= now:
            self._time_out()
        else:
            self._timer = self._loop.call_at(deadline, self._check_time)

    def _send(self) -> None:
        try:
            while self._output:
                sent = self._socket.sendmsg(islice(self._output, _BUFFERS_PER_CALL))
                _advance(self._output, sent)
        except BlockingIOError:
            pass
        except OSError:
            self.close()
            return
        if self._output and not self._is_blocked:
            self._loop.add_writer(self._socket.fileno(), self._send)
        elif self._is_blocked and not self._output:
            self._loop.remove_writer(self._socket.fileno())
        self._is_blocked = bool(self._output)

    def _receive(self) -> None:
        try:
            while self._receive_once():
                pass
        except BlockingIOError:
            pass
        except OSError, ValueError, KeyError:
            self.close()

    def _receive_once(self) -> bool:
        """Whether to read on. After a reset, uvloop would not call again for what is left."""
        if self._length is None:
            received = memoryview(self._socket.recv(_RECEIVE_BYTES))
            total = len(received)
            while received:
                count = min(len(received), len(self._input[0]))
                self._input[0][:count] = received[:count]
                received = received[count:]
                self._filled(count)
        else:
            total = self._socket.recvmsg_into(islice(self._input, _BUFFERS_PER_CALL))[0]
            self._filled(total)
        if not total:
            raise ConnectionError
        self._breaker.has_answered = True
        return bool(self.pending)

    def _filled(self, count: int) -> None:
        _advance(self._input, count)
        if not self._input and self._length is None:
            self._begin_body()
        if not self._input:
            self._finish()

    def _begin_body(self) -> None:
        self._length = length = RESPONSE.unpack(self._header)[0]
        if not self.pending or length < -_MAX_ERROR_BYTES:
            raise ValueError("unexpected response")
        if length < 0:
            self._error = bytearray(-length)
            self._input.append(memoryview(self._error))
            return
        for place in self.pending[0][1]:
            if part := place[:length]:
                self._input.append(part)
                length -= len(part)
        if length:
            raise ValueError("the response is too long")

    def _finish(self) -> None:
        future, length = self.pending[0][0], self._length or 0
        if not future.done() and length < 0:
            error = orjson.loads(self._error)
            future.set_exception(error_of(error["code"], error["message"]))
        elif not future.done():
            future.set_result(length)
        self.pending.popleft()
        self._answered_at = self._loop.time()
        self._length = None
        self._input.append(memoryview(self._header))
        if not self.pending:
            self._breaker.forget(self._time_out)


def _advance(buffers: deque[memoryview], count: int) -> None:
    while count and count >= len(buffers[0]):
        count -= len(buffers.popleft())
    if count:
        buffers[0] = buffers[0][count:]
