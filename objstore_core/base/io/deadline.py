"""Deadlines for blocking calls to outside parties: tiers, remotes, event targets, KMS and issuers.

A socket time-out limits one read, so a peer that sends a byte a second never reaches it. `call`
limits the whole exchange, name resolution, retries and redirects included:

    head = deadline.call("remote eu", lambda: client.head_bucket(Bucket=name), timeout_s=30)

The function runs on a daemon thread that belongs to the destination. When the deadline passes,
the caller gets `Expired`, and the socket that the thread is waiting on is shut down so that the
library gives up too. A call that cannot be interrupted, such as one into a PKCS#11 module, keeps
its thread; `MAX_THREADS` bounds those for each destination.

The function must not use the database, and must not hand its work to other threads (boto3's
transfer manager needs `use_threads=False`). An expired call may still take effect at the peer.
"""

from __future__ import annotations

import asyncio
import contextvars
import os
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import contextmanager, suppress
from typing import Any, Generic, TypeVar

T = TypeVar("T")

# For each destination. Further calls wait for a thread, and the wait counts against their deadline.
MAX_THREADS = 16
_IDLE_S = 30.0
_INTERRUPT_EVERY_S = 0.1
_POLL_S = 0.25


class Expired(TimeoutError):
    """The destination did not finish in time, or earlier calls to it still hold all its threads."""


def call(destination: str, function: Callable[[], T], *, timeout_s: float) -> T:
    """Return what `function` returns or raises, or raise `Expired` after `timeout_s` seconds.

    `destination` names the outside party in error messages, so it must hold no secret.
    """
    pending = _submit(destination, function, timeout_s)
    try:
        while not pending.future.done():
            pending.check()
            futures.wait([pending.future], pending.wait_s())
        return pending.future.result()
    finally:
        _abandon(pending)


async def acall(destination: str, function: Callable[[], T], *, timeout_s: float) -> T:
    """`call` for coroutines. Cancelling it interrupts the function as the deadline would."""
    pending = _submit(destination, function, timeout_s)
    answer = asyncio.wrap_future(pending.future)
    try:
        while not answer.done():
            pending.check()
            await asyncio.wait([answer], timeout=pending.wait_s())
        return answer.result()
    finally:
        _abandon(pending)
        answer.cancel()


def progress() -> None:
    """Restart the current call's deadline; raise `Expired` if its caller has already given up.

    A long transfer calls this after each sizeable piece, never after each byte. Outside a call it
    does nothing.
    """
    if (current := _current.get()) is not None:
        if current.is_abandoned:
            raise current.error()
        current.expires = time.monotonic() + current.timeout_s


@contextmanager
def cut_short_when(is_stopping: Callable[[], bool]) -> Iterator[None]:
    """Make the calls of this block, and of the tasks that it starts, expire once that is true."""
    token = _is_stopping.set(is_stopping)
    try:
        yield
    finally:
        _is_stopping.reset(token)


@contextmanager
def interrupting(sock: socket.socket) -> Iterator[None]:
    """Also shut `sock` down if the current call expires inside the block.

    This is for libraries that read their socket on a thread of their own, as paramiko does.
    """
    current = _current.get()
    sockets = [] if current is None else current.sockets
    sockets.append(sock)
    try:
        yield
    finally:
        sockets.remove(sock)


class _Call(Generic[T]):
    def __init__(self, pool: _Pool, function: Callable[[], T], timeout_s: float) -> None:
        self.pool = pool
        self.function = function
        self.timeout_s = timeout_s
        self.expires = time.monotonic() + timeout_s
        self.future: futures.Future[T] = futures.Future()
        self.context = contextvars.copy_context()
        self.sockets: list[socket.socket] = []
        self.thread_id: int | None = None
        self.is_abandoned = False
        self.is_stopping = _is_stopping.get()

    def remaining_s(self) -> float:
        return max(0.0, self.expires - time.monotonic())

    def wait_s(self) -> float:
        return min(self.remaining_s(), _POLL_S) if self.is_stopping else self.remaining_s()

    def check(self) -> None:
        if self.is_stopping and self.is_stopping():
            raise Expired(f"the call to {self.pool.destination} was cut short by a stop")
        if not self.remaining_s():
            raise self.error()

    def error(self) -> Expired:
        return Expired(f"{self.pool.destination} did not answer within {self.timeout_s:g} s")

    def run(self) -> None:
        _current.set(self)
        settle: Callable[[Any], None] = self.future.set_result
        outcome: Any
        try:
            outcome = self.function()
        except BaseException as error:
            settle, outcome = self.future.set_exception, error
        with _lock:
            self.thread_id = None
            _abandoned.discard(self)
        settle(outcome)


class _Pool:
    """The threads of one destination. They start on demand and end when they are idle."""

    def __init__(self, destination: str) -> None:
        self.destination = destination
        self.waiting: deque[_Call[Any]] = deque()
        self.has_work = threading.Condition(_lock)
        self.threads = 0
        self.idle = 0

    def serve(self) -> None:
        while (pending := self._take()) is not None:
            pending.context.run(pending.run)
            # The context refers to the call, and that cycle would keep a large result alive.
            pending.context = contextvars.Context()
            del pending

    def _take(self) -> _Call[Any] | None:
        with _lock:
            self.idle += 1
            self.has_work.wait_for(lambda: self.waiting, _IDLE_S)
            self.idle -= 1
            if not self.waiting:
                self.threads -= 1
                if not self.threads:
                    del _pools[self.destination]
                return None
            pending = self.waiting.popleft()
            pending.thread_id = threading.get_ident()
            pending.future.set_running_or_notify_cancel()
            return pending


_current: contextvars.ContextVar[_Call[Any] | None] = contextvars.ContextVar("call", default=None)
_is_stopping: contextvars.ContextVar[Callable[[], bool] | None] = contextvars.ContextVar(
    "is_stopping", default=None
)
_lock = threading.Lock()
_pools: dict[str, _Pool] = {}
# Calls that are still running although nobody waits for them.
_abandoned: set[_Call[Any]] = set()
_is_interrupting = False


def _submit(destination: str, function: Callable[[], T], timeout_s: float) -> _Call[T]:
    with _lock:
        pool = _pools.get(destination) or _pools.setdefault(destination, _Pool(destination))
        if sum(one.pool is pool for one in _abandoned) >= MAX_THREADS:
            raise Expired(f"{destination} has not answered {MAX_THREADS} earlier calls")
        if len(pool.waiting) >= pool.idle and pool.threads < MAX_THREADS:
            threading.Thread(target=pool.serve, name=destination, daemon=True).start()
            pool.threads += 1
        pending = _Call(pool, function, timeout_s)
        pool.waiting.append(pending)
        pool.has_work.notify()
        return pending


def _abandon(pending: _Call[Any]) -> None:
    """Make sure that a call whose caller is leaving never starts, or is interrupted."""
    global _is_interrupting
    if pending.future.done():
        return
    with _lock:
        pending.is_abandoned = True
        if pending in pending.pool.waiting:
            pending.pool.waiting.remove(pending)
        elif pending.thread_id is not None:
            _abandoned.add(pending)
            if not _is_interrupting:
                threading.Thread(target=_interrupt, name="deadline", daemon=True).start()
                _is_interrupting = True


def _interrupt() -> None:
    """Keep shutting down the sockets of abandoned calls, since libraries reconnect and retry."""
    global _is_interrupting
    while True:
        with _lock:
            if not _abandoned:
                _is_interrupting = False
                return
            for pending in _abandoned:
                for sock in (*pending.sockets, *_sockets_in_use(pending.thread_id)):
                    # Not `SSLSocket.shutdown`, which drops the TLS state under the other thread.
                    with suppress(OSError):
                        socket.socket.shutdown(sock, socket.SHUT_RDWR)
        time.sleep(_INTERRUPT_EVERY_S)


def _sockets_in_use(thread_id: int | None) -> list[socket.socket]:
    """The sockets that the thread's innermost function holds, in a variable or as `self.sock`.

    The libraries pool their connections and do not say which one a request uses. A blocked
    thread's stack does, and looking at it costs nothing until a deadline has passed.
    """
    frame = sys._current_frames().get(thread_id or 0)
    if frame is None:
        return []
    variables = dict(frame.f_locals)
    held = list(variables.values())
    with suppress(Exception):  # a library's property may raise anything
        held += [getattr(variables.get("self"), name, None) for name in ("sock", "_sock")]
    return [one for one in held if issubclass(type(one), socket.socket)]


def _forget_threads() -> None:
    global _lock, _is_interrupting
    _lock, _is_interrupting = threading.Lock(), False
    _pools.clear()
    _abandoned.clear()


os.register_at_fork(after_in_child=_forget_threads)
