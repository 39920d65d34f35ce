"""Carries one body towards the drives, holding write buffers only while its bytes come quickly.

Without buffers an upload is parked: it collects its bytes in a spool, and takes buffers just long
enough to write that as a segment. Nobody keeps buffers while waiting long for anything but the
drives, so the queue for them always moves, and needs no timeout.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from time import monotonic

from objects.ingest.digests import Hashing
from objects.ingest.spool import Spool
from objects.segments import Buffer, Stored, Writer
from objects.values.chunks import Encryptor
from objstore_core.base import failpoints
from objstore_core.base.errors import IncompleteBody
from objstore_core.base.io import budget, progress, transfers
from objstore_core.base.io.streams import PIECE, SMALL, Body, Whole
from objstore_core.base.io.unannounced import Spooled

RECEIVING = failpoints.declare(
    "put.receiving", point="C1", doc="Bytes of a body have been taken, none are durable."
)

# Two units of a segment writer, their parity, and what waits for the digests.
STREAM_BYTES = 9 << 20
SPOOL_BYTES = 16 << 20
# No segment is opened for less, in case the client turns out to be slow.
_OPEN_FROM_BYTES = 2 << 20
# A client that sends this much without delay waits for buffers, instead of being written twice.
_PROBE_BYTES = 512 << 10
# After its turn, a fast upload lets the queued ones go first. A long queue makes turns shorter.
_MIN_TURN_BYTES, _MAX_TURN_BYTES, _ROUND_BYTES = 9 << 20, 48 << 20, 1 << 30
_MAX_PIECES = 256
# About what the kernel's receive buffer of a fast client grows to.
_SOCKET_BYTES = 4 << 20
# A client is slow once it lags this long behind this rate. An open segment is worth a longer wait.
_RATE, _LAG_S, _OPEN_LAG_S = 1 << 20, 1.0, 5.0
_CONTENDED_RATE, _CONTENDED_LAG_S = 8 << 20, 0.3
_CHECK_S = 0.2


class Upload:
    """Without a `writer`, the whole body is kept for `pieces`. `size` counts stored bytes."""

    def __init__(self, size: int, writer: Writer | None, spools: Callable[[int], Spool]) -> None:
        self._writer, self._spools = writer, spools
        self._budget = budget.current()
        transfer = transfers.current.get()
        self._flow = transfer.flow if transfer else transfers.Flow()
        self._tenant = transfer.owner if transfer else None
        self._owner = (self._tenant, size <= PIECE)  # small uploads have a queue of their own
        self._needed = STREAM_BYTES if writer else 2 * size  # a pack copies what it appends
        self._buffers: budget.Reservation | None = None
        self._counted = budget.Reservation(self._budget.uploads, self._tenant)
        self._hashing: Hashing | None = None
        # The bytes that the writer has not got yet are in the spool, and then in the list.
        self._spool: Spool | None = None
        self._pieces: list[Buffer] = []
        self._listed = self._segment_bytes = 0
        self._unwritten = self._missing = size
        self._lag_s = 0.0
        self._idle_since: float | None = None
        self._is_slow = self._was_probed = self._is_queued = self._cannot_spool = False
        self._timer: asyncio.TimerHandle | None = None
        self._parking: asyncio.Task[None] | None = None

    async def receive(self, body: Body, hashing: Hashing, encryptor: Encryptor | None) -> None:
        """Read and hash the whole body."""
        self._hashing, received = hashing, 0
        transfer = transfers.current.get()
        if transfer is not None and transfer.is_refusable and self._missing > PIECE:
            self._counted = await transfer.wait_for(self._budget.uploads, 1)
            self._watch()
        await transfers.admit(transfers.UPLOAD_BYTES)
        self._budget.receiving.add(self)
        if isinstance(body, Whole | Spooled):
            await self._acquire()
        elif buffers := self._budget.writes.try_take(self._needed, self._owner):
            self._hold(buffers)
        while piece := await self._read(body):
            received += len(piece)
            await hashing.feed(piece)
            piece = piece if encryptor is None else encryptor.feed(piece)
            self._pieces.append(piece)
            self._listed += len(piece)
            self._missing -= len(piece)
            del piece  # the next waits may be long
            await (self._collect() if self._buffers is None else self._advance())
            RECEIVING.hit()
        self._hashing = None
        if received != body.length:
            raise IncompleteBody()

    async def finish(self) -> list[Stored]:
        """Make a streamed body durable."""
        assert self._writer is not None
        await self._resume()
        return await self._writer.finish()

    async def pieces(self) -> list[Buffer]:
        """The whole of a kept body. It stays in memory until `rest`."""
        await self._wake()
        await self._resume()
        return self._pieces

    def rest(self) -> None:
        """The body is durable, and is kept only in case its commit has to append it again."""
        self._idle_since = self._budget.written_at = monotonic()

    async def abandon(self) -> None:
        """Give up what was written. `close` must follow."""
        self._idle_since = None
        if self._parking is not None and self._parking.cancel():
            await asyncio.wait([self._parking])
        if self._writer is not None:
            await self._writer.abandon()

    def close(self) -> None:
        """Give back the memory and the spool."""
        self._budget.receiving.discard(self)
        parking, self._parking = self._parking, None
        if parking is not None and not parking.cancel() and not parking.cancelled():
            parking.exception()
        if self._spool is not None:
            self._spool.close()
        self._spool, self._pieces = None, []
        self._release()

    @property
    def _is_contended(self) -> bool:
        return self._buffers is None or self._budget.writes.queued > 0

    @property
    def _is_turn_over(self) -> bool:
        queued = self._budget.writes.queued
        if not queued or min(self._segment_bytes, self._missing) < _MIN_TURN_BYTES:
            return False
        return self._segment_bytes >= min(_MAX_TURN_BYTES, _ROUND_BYTES // queued)

    @property
    def _max_lag_s(self) -> float:
        if self._is_contended:
            return _CONTENDED_LAG_S
        return _OPEN_LAG_S if self._segment_bytes else _LAG_S

    async def _read(self, body: Body) -> bytes:
        is_crowded = len(self._budget.receiving) * _SOCKET_BYTES > self._budget.transfers.size
        self._flow.freeze_receive_buffer(is_crowded)
        began = self._idle_since = monotonic()
        piece = await body.read()
        earned_s = len(piece) / (_CONTENDED_RATE if self._is_contended else _RATE)
        self._lag_s = max(0.0, self._lag_s + monotonic() - began - earned_s)
        self._is_slow |= self._lag_s > self._max_lag_s
        await self._wake()
        return piece

    async def _wake(self) -> None:
        self._idle_since = None
        if self._parking is not None:
            await self._parking
            self._parking = None

    async def _advance(self) -> None:
        """A piece has arrived, and there are buffers for it."""
        self._budget.written_at = monotonic()
        if self._writer is not None and self._segment_bytes + self._listed >= _OPEN_FROM_BYTES:
            await self._resume()
        if self._cannot_spool or not self._missing:
            return
        if self._is_slow:
            await self._park()
        elif self._is_turn_over:
            await self._park()
            await self._acquire()

    async def _collect(self) -> None:
        """A piece has arrived while the upload is parked."""
        if self._listed < SMALL and len(self._pieces) < _MAX_PIECES:
            return
        if not await self._spill():
            await self._resume()
            self._keep_buffers()
            return
        assert self._spool is not None
        is_full = self._writer is not None and self._spool.size >= SPOOL_BYTES
        is_fast = not (self._was_probed or self._is_slow) and self._spool.size >= _PROBE_BYTES
        if self._missing and (is_full or is_fast):
            await self._resume()
            if self._is_slow:
                await self._park()
            self._was_probed, self._is_slow, self._lag_s = True, False, 0.0

    async def _park(self) -> None:
        """End the open segment, and give the buffers back."""
        if self._writer is not None and self._segment_bytes:
            await self._writer.pause()
            self._segment_bytes = 0
        if await self._spill():
            self._release()
        elif self._buffers is not None:
            self._keep_buffers()
        else:
            self._counted.release()

    async def _spill(self) -> bool:
        """Move the listed pieces to the spool. False if it cannot take them."""
        if self._hashing is not None:
            await self._hashing.drain()
        if self._listed:
            capacity = min(self._unwritten, SPOOL_BYTES) if self._writer else self._unwritten
            self._spool = self._spool or self._spools(capacity)
            try:
                await self._spool.append(self._pieces)
            except OSError:
                return False
        self._pieces, self._listed = [], 0
        return True

    def _keep_buffers(self) -> None:
        """Without a spool they are held to the end. If it can, that delays only new requests."""
        assert self._buffers is not None
        self._cannot_spool = True
        self._counted.release()
        kept = budget.Reservation(self._budget.transfers, self._tenant)
        if kept.try_resize(self._needed) or self._hashing is None:
            kept.resize(self._needed)
            self._buffers.release()
            self._buffers = kept

    async def _resume(self) -> None:
        """Take buffers, and pass all that has arrived to the writer, or into the list."""
        await self._acquire()
        newest, self._pieces, self._listed = self._pieces, [], 0
        if self._spool is not None:
            for offset in range(0, self._spool.size, PIECE):
                await self._pass_on(await self._spool.read(offset))
            self._spool.close()
            self._spool = None
        for piece in newest:
            await self._pass_on(piece)

    async def _pass_on(self, piece: Buffer) -> None:
        if self._writer is None:
            self._pieces.append(piece)
            self._listed += len(piece)
        else:
            await self._writer.feed(bytes(piece))
            self._segment_bytes += len(piece)
            self._unwritten -= len(piece)
        self._budget.written_at = monotonic()
        progress.advance()

    async def _acquire(self) -> None:
        if self._buffers is None:
            self._is_queued = True
            self._counted.resize(1)
            self._watch()
            self._hold(await self._budget.writes.take(self._needed, self._owner))
            self._is_queued = False

    def _hold(self, buffers: budget.Reservation) -> None:
        self._buffers = buffers
        self._flow.read_ahead = transfers.FAST_READ_AHEAD
        self._watch()

    def _release(self) -> None:
        self._counted.release()
        if self._buffers is not None:
            self._buffers.release()
        if self._timer is not None:
            self._timer.cancel()
        self._buffers = self._timer = None
        self._flow.read_ahead = transfers.READ_AHEAD

    def _watch(self) -> None:
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(_CHECK_S, self._check)

    def _check(self) -> None:
        """Park an upload that waits too long for its client or its commit."""
        self._timer, now = None, monotonic()
        self._watch()
        if self._is_queued:
            # The request is not stalled while those before it move.
            if now - self._budget.written_at < 2 * _LAG_S:
                progress.advance()
        elif self._idle_since is not None and self._parking is None:
            idle_s = now - self._idle_since
            if self._hashing is None:
                is_due = self._is_contended and idle_s > _LAG_S
            else:
                is_due = not self._cannot_spool and self._lag_s + idle_s > self._max_lag_s
            if is_due:
                self._is_slow = True
                self._parking = asyncio.create_task(self._park())
