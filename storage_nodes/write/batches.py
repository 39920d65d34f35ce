"""Bodies of some size that arrive together are coded together, in one segment for all of them.

Alone, such a body goes into the open pack: three copies at once and the code later, 4.5 bytes
written for each of its own. While that is under way others gather, and together they are worth a
segment that is coded as it is written: 1.5 bytes for each, and all shards but one, at least, are
durable when it is acknowledged.

Here: who waits for whom, and what goes into one segment. Not here: packs, and how a coded segment
is written (`segment_writer`).

Promise: like `Packs.append`; what cannot be coded together, or not soon, is appended to the pack.
Nobody waits to see whether others come, only for what is under way already.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from uuid import UUID

import psycopg

from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from storage_nodes.formats.pack_format import SegmentRecords, aligned, record_length
from storage_nodes.located import Stored
from storage_nodes.policy import Ack
from storage_nodes.stores.base import Buffer
from storage_nodes.write.own_segments import OwnSegments
from storage_nodes.write.packs import Packs
from storage_nodes.write.segment_writer import SegmentWriter

log = logging.getLogger(__name__)

Pieces = list[Buffer] | tuple[Buffer, ...]

# Bodies below are better off in the pack: a group of many costs three writes.
SMALLEST = 256 << 10
# Parts of a segment's full size. A coded one has nine files to make, to sync and to name: less than
# LEAST is not worth it. With ENOUGH it is written although another is; the next gather meanwhile.
LEAST, ENOUGH, MOST = 1 / 16, 1 / 4, 3 / 8
AT_ONCE = 2
# So long a body waits, whatever is under way: a drive may hang, and the pack has others.
PATIENCE_S = 2.0
# How long stopping waits for what is being written.
CLOSE_S = 5.0


@dataclass(slots=True, eq=False)
class _Waiting:
    """A body that waits to be written with others. The answer is None when it has to go alone."""

    version_id: UUID
    pieces: Sequence[Buffer]
    size: int
    answer: asyncio.Future[Stored | None]
    position: int = 0  # of its record in the shared segment


@dataclass(slots=True)
class _Lane:
    """What waits and what is under way for one policy."""

    waiting: deque[_Waiting] = field(default_factory=deque)
    size: int = 0  # of what waits
    alone: int = 0  # bodies being appended to the pack
    together: int = 0  # segments being written


class Batches:
    """Of one process."""

    def __init__(self, own: OwnSegments, packs: Packs, *, segment_size: int) -> None:
        self._own = own
        self._packs = packs
        self._least = int(segment_size * LEAST)
        self._enough = int(segment_size * ENOUGH)
        self._most = int(segment_size * MOST)
        self._lanes: dict[str, _Lane] = {}
        self._writing: set[asyncio.Task[None]] = set()

    async def append(
        self, policy_name: str, ack: Ack, version_id: UUID, pieces: Pieces, size: int
    ) -> Stored:
        """Durable in a pack as `ack` asks for, or on the write quorum of the policy's code."""
        lane = self._lanes.setdefault(policy_name, _Lane())
        if (lane.alone or lane.together) and self._own.can_code(policy_name):
            stored = await self._gather(policy_name, lane, version_id, pieces, size)
            if stored is not None:
                return stored
        lane.alone += 1
        try:
            return await self._packs.append(policy_name, ack, version_id, pieces)
        finally:
            lane.alone -= 1
            self._pump(policy_name, lane)

    async def close(self) -> None:
        """Wait for what is being written, but not for a drive that hangs."""
        if self._writing:
            await asyncio.wait(set(self._writing), timeout=CLOSE_S)

    async def _gather(
        self, policy_name: str, lane: _Lane, version_id: UUID, pieces: Sequence[Buffer], size: int
    ) -> Stored | None:
        loop = asyncio.get_running_loop()
        one = _Waiting(version_id, pieces, size, loop.create_future())
        lane.waiting.append(one)
        lane.size += size
        timer = loop.call_later(PATIENCE_S, _send_alone, [one])
        self._pump(policy_name, lane)
        try:
            return await one.answer
        except asyncio.CancelledError:
            if not one.answer.cancelled() and (stored := one.answer.result()) is not None:
                stored.settle()
            raise
        finally:
            timer.cancel()
            if one in lane.waiting:
                lane.waiting.remove(one)
                lane.size -= size

    def _pump(self, policy_name: str, lane: _Lane) -> None:
        """Begin what may begin: all that waits when nothing is under way, else only enough."""
        while lane.waiting and lane.together < AT_ONCE:
            if lane.size < self._enough and (lane.alone or lane.together):
                return
            batch = self._next(lane)
            if not self._least <= sum(one.size for one in batch) <= self._most:
                _send_alone(batch)
                continue
            lane.together += 1
            task = asyncio.create_task(self._write(policy_name, lane, batch))
            self._writing.add(task)
            task.add_done_callback(self._writing.discard)

    def _next(self, lane: _Lane) -> list[_Waiting]:
        """The first of those who still wait, at most a segment of them, at least one."""
        batch: list[_Waiting] = []
        size = 0
        while lane.waiting and (not batch or size + lane.waiting[0].size <= self._most):
            one = lane.waiting.popleft()
            lane.size -= one.size
            size += one.size
            batch.append(one)
        return [one for one in batch if not one.answer.done()]

    async def _write(self, policy_name: str, lane: _Lane, batch: list[_Waiting]) -> None:
        size = 0
        for one in batch:
            one.position = size
            size += aligned(record_length(one.size))
        writer = SegmentWriter(self._own, policy_name, "strict", size=size)
        is_shared = False
        try:
            records = SegmentRecords(await writer.segment_id())
            for one in batch:
                for piece in _record(one, records):
                    await writer.feed(piece)
            written = await writer.finish()
            # Drives may have gone since, and it was written as copies.
            if len(written) == 1 and written[0].record_size is None:
                is_shared = True
                _share(written[0], batch)
        except (StoreError, OSError, psycopg.Error) as why:
            log.warning("Batch encoding of %d uploads failed: %s", len(batch), why)
        finally:
            _send_alone(batch)
            batch.clear()
            lane.together -= 1
            self._pump(policy_name, lane)
            if not is_shared:  # last: it waits for drives, and one may hang
                await writer.abandon()


def _record(one: _Waiting, records: SegmentRecords) -> list[Buffer]:
    """With its own checksums, a body survives damage to a neighbour in the same shard block."""
    length = record_length(one.size)
    return [
        records.header(one.version_id.bytes, one.size, one.position),
        *one.pieces,
        records.table(one.pieces, one.position) + bytes(aligned(length) - length),
    ]


def _send_alone(batch: Sequence[_Waiting]) -> None:
    for one in batch:
        if not one.answer.done():
            one.answer.set_result(None)


def _share(whole: Stored, batch: Sequence[_Waiting]) -> None:
    """Give everyone its part. The segment is settled when all of them are."""
    metrics.segments_shared.add()
    unsettled = len(batch)

    def settled() -> None:
        nonlocal unsettled
        unsettled -= 1
        if not unsettled:
            whole.settle()

    for one in batch:
        part = Stored(
            whole.segment_id,
            one.position,
            one.size,
            one.size,
            whole.epoch,
            "shared",
            whole.copies,
            settled,
        )
        if one.answer.done():  # the request has gone away meanwhile
            part.settle()
        else:
            one.answer.set_result(part)
