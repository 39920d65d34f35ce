"""What one request holds of the memory budget, and how far its connection reads ahead.

An API opens a `Transfer` for each request. The code that first touches a large body calls `admit`,
which is the last point at which load can refuse the request. Jobs have no `Transfer`.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Hashable
from contextlib import suppress
from contextvars import ContextVar
from time import monotonic

from objstore_core.base.io import budget, progress
from objstore_core.base.io.budget import Pool, Reservation

# The key of a connection's `Flow` in the ASGI scope.
FLOW = "objstore.flow"
# What a slow transfer holds: a block, or a read from the socket, and the request's own state.
DOWNLOAD_BYTES, UPLOAD_BYTES = 80 << 10, 160 << 10
_TLS_BYTES = 256 << 10
# A connection stops reading once it holds more of a body than this.
READ_AHEAD, FAST_READ_AHEAD = 24 << 10, 512 << 10
# Bodies are held whole, for clients of unknown speed, only while `reads` is used less than this.
_WHOLE_BYTES = 48 << 20
_SO_BUF_LOCK, _RCVBUF_LOCK = 72, 2


class Flow:
    """The state that a connection shares with its requests."""

    __slots__ = ("_is_frozen", "is_receiving", "is_tls", "read_ahead", "recent_bytes", "transport")

    def __init__(self) -> None:
        self.transport: asyncio.BaseTransport | None = None
        self.is_receiving = self.is_tls = self._is_frozen = False
        self.read_ahead = READ_AHEAD
        # What the client has downloaded lately; see `window`.
        self.recent_bytes = 0.0

    def freeze_receive_buffer(self, is_frozen: bool) -> None:
        """Keep the kernel from enlarging it. Shrinking it would drop bytes that are under way."""
        if is_frozen != self._is_frozen and self.transport is not None:
            self._is_frozen = is_frozen
            with suppress(OSError, ValueError):  # closed, or Linux before 5.14
                if (sock := self.transport.get_extra_info("socket")) is not None:
                    sock.setsockopt(socket.SOL_SOCKET, _SO_BUF_LOCK, _RCVBUF_LOCK * is_frozen)


class Transfer:
    """Current in the request's task until `close`. It gives up its slot once it holds memory."""

    __slots__ = (
        "_admitted", "_awaited_slot", "_document", "_is_closed", "_slots", "_whole", "flow",
        "has_slot", "may_queue", "owner", "queued_s",
    )  # fmt: skip

    def __init__(self, slots: Pool | None, flow: Flow | None) -> None:
        self.flow = flow or Flow()
        self.owner: Hashable = None  # the tenant, once it is known
        self.may_queue = True
        self.queued_s = 0.0
        self._is_closed = self.has_slot = False
        self._slots = slots
        self._admitted: Reservation | None = None
        self._document: Reservation | None = None
        self._whole: Reservation | None = None
        self._awaited_slot: Reservation | None = None
        if slots is not None and slots.used < slots.size and not slots.queued:
            slots.used += 1  # every request comes here, and a reservation would cost six calls
            self.has_slot = True
        current.set(self)

    async def wait_for_slot(self, address: str, timeout_s: float) -> None:
        """Tenants are unknown before authentication, so this queue is fair among addresses."""
        assert self._slots is not None
        began = monotonic()
        self._awaited_slot = await self._slots.take(1, address, timeout_s)
        self.queued_s += monotonic() - began

    async def admit(self, size_bytes: int) -> None:
        """Wait for memory, or raise `Overloaded`. A later call can only raise the amount."""
        if self.try_admit(size_bytes) or not self.may_queue:
            return
        self.may_queue = False
        size_bytes += _TLS_BYTES * self.flow.is_tls
        taken = await self.wait_for(budget.current().transfers, size_bytes)
        if self._is_closed or self._admitted is not None:
            taken.release()
        else:
            self._admitted = taken

    async def admit_document(self, size_bytes: int) -> None:
        """`admit` for a body that is read whole, possibly before its sender is known."""
        if self.owner is None and self.is_refusable and self._document is None:
            self._document = await self.wait_for(budget.current().documents, size_bytes)
        await self.admit(size_bytes)

    @property
    def is_refusable(self) -> bool:
        """Whether load may still refuse the request."""
        return self.may_queue and self._admitted is None and not self._is_closed

    async def wait_for(self, pool: Pool, amount: int) -> Reservation:
        """Raises `Overloaded` once the request has spent its time in queues."""
        self.release_slot()
        began, left_s = monotonic(), budget.current().queue_timeout_s - self.queued_s
        progress.pause()
        try:
            return await pool.take(amount, self.owner, max(0.0, left_s))
        finally:
            progress.advance()
            self.queued_s += monotonic() - began

    def try_admit(self, size_bytes: int) -> bool:
        """`admit` without waiting. A request that gets no memory keeps its slot."""
        if self._is_closed:
            return True
        size_bytes += _TLS_BYTES * self.flow.is_tls
        if self._admitted is None:
            self._admitted = budget.current().transfers.try_take(size_bytes, self.owner)
            if self._admitted is None:
                return False
            self.release_slot()
        elif size_bytes > self._admitted.amount:
            self._admitted.resize(size_bytes)  # an overdraft delays only new requests
        return True

    def try_hold(self, size_bytes: int) -> bool:
        """Reserve memory for a whole body, in place of the previous one."""
        if self._is_closed:  # a task that has outlived its request
            return True
        pool = budget.current().reads
        self._whole = self._whole or Reservation(pool)
        if (size_bytes and pool.used >= _WHOLE_BYTES) or not self._whole.try_resize(size_bytes):
            return False
        self.release_slot()
        return True

    @property
    def held_bytes(self) -> int:
        """What `try_hold` has reserved."""
        return 0 if self._whole is None else self._whole.amount

    def settle(self, size_bytes: int) -> bool:
        """Replace the admitted amount by what is in use now. False if that overdraws the pool."""
        pool = budget.current().transfers
        self._admitted = self._admitted or Reservation(pool, self.owner)
        self._admitted.resize(size_bytes + _TLS_BYTES * self.flow.is_tls)
        self.release_slot()
        return pool.used <= pool.size

    def release_slot(self) -> None:
        """Stop counting as a request at work."""
        if self.has_slot and self._slots is not None:
            self.has_slot = False
            self._slots.used -= 1
            if self._slots.queued:
                self._slots.dispatch()
        elif self._awaited_slot is not None:
            self._awaited_slot.release()

    def close(self) -> None:
        """Give everything back."""
        self._is_closed = True
        self.release_slot()
        if self._admitted is not None:
            self._admitted.release()
        if self._whole is not None:
            self._whole.release()
        if self._document is not None:
            self._document.release()
        current.set(None)


current: ContextVar[Transfer | None] = ContextVar("transfer", default=None)


async def admit(size_bytes: int) -> None:
    """Admit the current request, if there is one."""
    if (transfer := current.get()) is not None:
        await transfer.admit(size_bytes)


def try_hold(size_bytes: int) -> bool:
    """Whether the caller may keep a whole body of this size in memory."""
    transfer = current.get()
    return transfer is None or transfer.try_hold(size_bytes)


def begin_stream() -> None:
    """The current request's response has begun, so it is too late to refuse it."""
    if (transfer := current.get()) is not None:
        transfer.may_queue = False
        transfer.try_admit(DOWNLOAD_BYTES)
