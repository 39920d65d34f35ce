"""Segments as the floors above use them: append small bodies, write large ones, read both.

Here: one process's packs, writers, readers and leases put together; starting and stopping. Not
here: how any of them works.

Promise: see `packs`, `segment_writer`, `reader`, `stream`. After `close` nothing is open any more,
and what was open has been sealed or is left to its lease.
"""

import asyncio
import logging
import os
from collections.abc import Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from typing import Any, Literal
from uuid import UUID
from weakref import WeakSet

from objstore_core.base.config import NEVER, Config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.errors import InvalidArgument, SegmentClosed
from objstore_core.base.host_limits import cores
from objstore_core.base.io.malloc import keep_freed_buffers
from objstore_core.base.names import new_id
from storage_nodes.cluster.fleet import Avoided, Fleet
from storage_nodes.cluster.inventory import Inventory
from storage_nodes.cluster.shortage import LEASE_SEGMENTS, Shortage
from storage_nodes.located import Located, Stored
from storage_nodes.policy import Ack, policy
from storage_nodes.read import page_cache
from storage_nodes.read.damage import Damage
from storage_nodes.read.race import Pace
from storage_nodes.read.reader import Reader
from storage_nodes.read.shard_reads import ShardReads
from storage_nodes.read.stream import Refresh, Stream, windows
from storage_nodes.segment_rows import SegmentRows
from storage_nodes.write.batches import SMALLEST, Batches
from storage_nodes.write.own_segments import OwnSegments
from storage_nodes.write.pack import Later
from storage_nodes.write.packs import Packs, Payload
from storage_nodes.write.segment_writer import SegmentWriter

log = logging.getLogger(__name__)

_TICK_S = 1.0
_LEASE_TICKS = 5
_EXPIRE_TICKS = 30
# Coding and gathering release the GIL; more threads than cores only wait.
_THREADS = min(4, cores())


class Segments:
    """The segments one process writes and reads. Belongs to one event loop."""

    def __init__(
        self,
        rows: SegmentRows,
        fleet: Fleet,
        config: Config,
        *,
        later: Later | None = None,
    ) -> None:
        self.fleet = fleet
        # A copy of the inventory's, so that a write reads it without a call.
        self.is_database_full = False
        self.is_database_outdated = False
        self.damage = Damage(rows)
        self.shards = ShardReads(fleet)
        self.reader = Reader(self.shards, rows, self.damage, Pace(), page_cache.threads())
        avoided = self._avoided = Avoided()
        self._rows = rows
        self._shortage: Shortage | None = None
        self._streams: WeakSet[Stream] = WeakSet()
        self._inventory: Inventory | None = None
        self._threads = ThreadPoolExecutor(_THREADS, "segments")
        self._lease_s = config.packing.lease_s
        self._inline_from = config.coding.inline_from
        self._packs = Packs(
            rows,
            fleet,
            config.packing,
            segment_size=config.coding.segment_size,
            avoided=avoided,
            later=later,
        )
        self._own = OwnSegments(rows, fleet, config.coding, self._threads, avoided)
        self._batches = Batches(self._own, self._packs, segment_size=config.coding.segment_size)
        # With `inline_from = never` all coding is left to the workers.
        self._gather_from = NEVER if config.coding.inline_from == NEVER else SMALLEST
        self._ticking: list[asyncio.Task[None]] = []
        self._closers: list[Inventory | Lanes] = []

    @classmethod
    async def open(cls, config: Config, lanes: Lanes) -> "Segments":
        """With the cluster's real drives, and leases on a connection of their own."""
        keep_freed_buffers()
        inventory = await Inventory.open(lanes, config)
        leases = Lanes(config.database, misc=1, name="objstore leases")
        rows = SegmentRows(
            lanes, leases, owner=f"{os.getpid()}-{new_id()}", lease_s=config.packing.lease_s
        )
        segments = cls(rows, inventory, config)
        segments._closers = [inventory, leases]
        segments._inventory = inventory
        shortage = Shortage(lanes, inventory, config.coding.segment_size, segments._avoided)
        segments._shortage = segments._packs.shortage = segments._own.shortage = shortage
        segments.is_database_full = inventory.is_database_full
        segments.is_database_outdated = inventory.is_database_outdated
        segments.start()
        return segments

    def start(self) -> None:
        """Renew leases and seal what is due, from now on."""
        self._ticking = [
            asyncio.create_task(self._keep_leases(), name="segment leases"),
            asyncio.create_task(self._keep_sealing(), name="segment sealing"),
        ]

    async def append(
        self, policy_name: str, ack: str, version_id: UUID, payload: Payload
    ) -> Stored:
        """A small body, durable when this returns: on as many drives as `ack` asks for, or coded
        together with others.
        """
        if isinstance(payload, list | tuple):
            size = sum(len(piece) for piece in payload)
            if size >= self._gather_from:
                return await self._batches.append(policy_name, _ack(ack), version_id, payload, size)
        return await self._packs.append(policy_name, _ack(ack), version_id, payload)

    def is_full(self, policy_name: str, ack: str) -> bool:
        """Whether lack of space explains a write that found too few drives."""
        if self._shortage is None:
            return False
        copies = policy(policy_name).acknowledged_copies(_ack(ack))
        return self._shortage.is_full(policy_name, copies)

    async def make_room(self) -> None:
        """Wait while deleted data is freed, for a caller that would refuse a write untried."""
        if self._shortage is not None and self._inventory is not None:
            await self._shortage.reclaim()
            self.is_database_full = self._inventory.is_database_full

    async def read_back(self, written: Sequence[Stored], policy_name: str) -> None:
        """Read bytes that are not committed yet from the drives. Raises unless all verify."""
        for one in written:
            if (row := await self._rows.whereabouts(one.segment_id)) is None:
                raise SegmentClosed(segment=one.segment_id)
            if one.kind == "open" and row.state != "open":
                continue  # the pack ends before it, so the commit will ask for another append
            located = Located(
                segment_id=one.segment_id,
                policy=policy_name,
                offset=one.offset,
                record_size=one.record_size,
                skip=0,
                length=one.length,
                **asdict(row),
            )
            for window in windows([located], 0, one.length):
                await self.reader.read(*window)

    async def count_reachable(self, enough: int, group: str) -> int:
        """How many writable drives answer this process now; stops counting at `enough`."""
        if self._inventory is None:
            return min(enough, sum(drive.group == group for drive in self.fleet.healthy()))
        return await self._inventory.count_reachable(enough, group)

    def has_fenced_drive(self, group: str) -> bool:
        """Whether a drive of the group has failed its write test or a write."""
        return self._inventory is not None and self._inventory.has_fenced_drive(group)

    def refused(self, segment_id: UUID) -> None:
        """A commit of appended bytes was refused: append no more to this segment."""
        self._packs.refused(segment_id)

    async def write(self, policy_name: str, ack: str, size: int | None = None) -> SegmentWriter:
        """A writer for one large body, in segments of its own.

        They are coded as the bytes arrive, unless the body is known to be below `inline_from`.
        """
        is_coded = size is None or size >= self._inline_from
        return SegmentWriter(self._own, policy_name, _ack(ack), is_coded=is_coded, size=size)

    def read(self, located: Located, start: int, stop: int) -> Coroutine[Any, Any, bytes]:
        """Bytes [start, stop) of one extent, at most about a megabyte, verified."""
        return self.reader.read(located, start, stop)

    def stream(
        self, locateds: Sequence[Located], start: int, stop: int, refresh: Refresh | None = None
    ) -> Stream:
        """Bytes [start, stop) of extents that follow one another, window by window."""
        stream = Stream(self.reader, locateds, start, stop, refresh)
        self._streams.add(stream)
        return stream

    async def close(self) -> None:
        """Seal what is open, tell what was noticed, give everything back."""
        for task in self._ticking[1:]:
            task.cancel()
        await self._batches.close()
        await self._packs.close()
        for task in self._ticking:
            task.cancel()
        if self._ticking:
            await asyncio.wait(self._ticking)
        await self.damage.close()
        await self.reader.ahead.close()
        await self.shards.close()
        for each in self._closers:
            await each.close()
        if self.reader.threads is not None:
            self.reader.threads.close()
            self.reader.threads = None
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _keep_leases(self) -> None:
        while True:
            await asyncio.sleep(self._lease_s / 3)
            await self._packs.renew()
            await self._own.renew()

    async def _keep_sealing(self) -> None:
        ticks = 0
        while True:
            await asyncio.sleep(_TICK_S)
            self._packs.seal_due()
            if self._inventory is not None:
                self.is_database_full = self._inventory.is_database_full
                self.is_database_outdated = self._inventory.is_database_outdated
            ticks += 1
            if ticks % _EXPIRE_TICKS == 0:
                self.shards.expire()
            if self._shortage is not None:
                await self._lease_for_readers(self._shortage, ticks)

    async def _lease_for_readers(self, shortage: Shortage, ticks: int) -> None:
        """A shortage ends grace periods, so the leases are then renewed more often."""
        every = 1 if shortage.drives(LEASE_SEGMENTS) else _LEASE_TICKS
        if every == 1:
            self.shards.forget_drives(shortage.drives())
        if ticks % every == 0:
            needed = {one for stream in self._streams for one in stream.needed_segments().items()}
            segments, offsets = [one[0] for one in needed], [one[1] for one in needed]
            await shortage.lease(segments, 3 * every * _TICK_S, offsets)


def _ack(ack: str) -> Ack:
    known: dict[str, Literal["fast", "strict"]] = {"fast": "fast", "strict": "strict"}
    if ack not in known:
        raise InvalidArgument("The acknowledgement mode must be `fast` or `strict`.", ack=ack)
    return known[ack]
