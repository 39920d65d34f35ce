"""Beginning the segments of large bodies: drives, row, files; and keeping their leases.

Here: coded when k+m drives can be had, else staged as copies; replacing a drive that fails at once.
Not here: what is written into them (`coded_sink`, `staged_sink`).

Promise: the row is committed before the first byte. A lease is renewed until the segment's commit
is settled or its writer gave it up; then it runs out, and what nobody committed is collected.
"""

import asyncio
import logging
from collections.abc import Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Protocol
from uuid import UUID

import psycopg

from objstore_core.base import clock
from objstore_core.base.config import Coding
from objstore_core.base.errors import (
    NotEnoughDrives,
    QuorumNotMet,
    StoreError,
)
from objstore_core.base.names import new_id
from storage_nodes.cluster.fleet import Avoided, Fleet
from storage_nodes.cluster.placement import in_group, place, replace
from storage_nodes.cluster.shortage import Shortage
from storage_nodes.erasure.striping import Striping
from storage_nodes.formats.pack_format import GROUP_ALIGNMENT, aligned, record_length
from storage_nodes.formats.shard_file import HEADER_SIZE, ShardHeader, footer_size
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.located import Stored
from storage_nodes.policy import Ack, StoragePolicy, policy
from storage_nodes.segment_rows import SegmentRows
from storage_nodes.stores.base import Purpose, ShardFile
from storage_nodes.write.coded_sink import EPOCH, CodedSink
from storage_nodes.write.fanout import Fanout
from storage_nodes.write.staged_sink import StagedSink

log = logging.getLogger(__name__)

# What of a body is coded and written at once, at most: a stream holds two of these and the parity
# of one. Halves of it cost a tenth more CPU.
UNIT_BYTES = 3 << 20
# A shard this far behind the quorum is left to a repair.
GRACE_S = 5.0
# A commit that was not settled after so long has been forgotten: its lease may run out.
FORGOTTEN_S = 600.0


class Sink(Protocol):
    """One segment being written."""

    segment_id: UUID
    capacity: int
    unit_size: int
    size: int

    async def write(self, unit: memoryview, size: int) -> None: ...

    async def finish(self) -> Stored: ...

    async def abandon(self) -> None: ...


class OwnSegments:
    """Segments of this process's large bodies."""

    def __init__(
        self,
        rows: SegmentRows,
        fleet: Fleet,
        settings: Coding,
        threads: Executor,
        avoided: Avoided,
        *,
        grace_s: float = GRACE_S,
    ) -> None:
        self._rows = rows
        self._fleet = fleet
        self._settings = settings
        self._threads = threads
        self._avoided = avoided
        self._grace_s = grace_s
        self.shortage: Shortage | None = None
        self._unit_bytes = min(UNIT_BYTES, settings.segment_size)
        self._leased: dict[UUID, float | None] = {}  # until when to renew; None: for now

    async def begin(
        self, policy_name: str, ack: Ack, *, is_coded: bool = True, size: int | None = None
    ) -> Sink:
        """A new segment: coded if it should be and there are drives for that, else copies.

        `size`: the bytes to come, if that is known. Room for them is set aside: a drive that
        has none is passed over now, and what is written bit by bit lies in one piece.
        """
        begin = partial(self._begin, policy_name, ack, is_coded, size)
        if self.shortage is None:
            return await begin()
        copies = policy(policy_name).acknowledged_copies(ack)
        return await self.shortage.with_room(begin, policy_name, copies)

    async def _begin(self, policy_name: str, ack: Ack, is_coded: bool, size: int | None) -> Sink:
        code = policy(policy_name)
        segment_id = new_id()
        if is_coded and code.layout == "coded":
            drives = self._place(code, segment_id)
            if len(drives) == code.width:
                return await self._begin_coded(segment_id, code, drives, size)
        staged = code.staged()
        drives = self._place(staged, segment_id)
        quorum = staged.acknowledged_copies(ack)
        if len(drives) < quorum:
            raise NotEnoughDrives(needed=quorum, healthy=len(drives))
        return await self._begin_staged(segment_id, policy_name, staged, drives, quorum, size)

    def can_code(self, policy_name: str) -> bool:
        """Whether a segment begun now would be coded as it is written."""
        code = policy(policy_name)
        return code.layout == "coded" and len(self._place(code, new_id())) == code.width

    def finished(self, segments: Sequence[Stored]) -> None:
        """A whole body waits for its commit: renew until that is settled, within reason."""
        until = clock.monotonic() + FORGOTTEN_S
        for stored in segments:
            self._leased[stored.segment_id] = until
            stored.on_settled = partial(self.forget, stored.segment_id)

    def forget(self, segment_id: UUID) -> None:
        self._leased.pop(segment_id, None)

    async def abandon(self, segment_ids: Sequence[UUID]) -> None:
        """Nobody will commit these; the row says so, or at last its lease running out."""
        for segment_id in segment_ids:
            self.forget(segment_id)
        try:
            if segment_ids:
                await self._rows.abandon(segment_ids)
        except (StoreError, psycopg.Error) as why:
            log.warning("Failed to release abandoned segments; their leases will expire: %s", why)

    async def renew(self) -> None:
        """Renew every lease. Called every third of a lease."""
        now = clock.monotonic()
        for segment_id, until in list(self._leased.items()):
            if until is not None and until < now:
                self.forget(segment_id)
        try:
            if self._leased:
                await self._rows.renew_all(list(self._leased))
        except (StoreError, psycopg.Error) as why:
            log.warning("The leases of uploads were not renewed: %s", why)

    def _place(self, code: StoragePolicy, segment_id: UUID) -> list[int]:
        drives = in_group(self._fleet.healthy(), code)
        if code.layout == "coded" and (unreachable := self._avoided.unreachable()):
            # If too few remain, the body is stored as copies.
            drives = [drive for drive in drives if drive.id not in unreachable]
        return place(self._avoided.filter(drives, code.width), code, segment_id)

    async def _begin_coded(
        self, segment_id: UUID, code: StoragePolicy, drives: list[int], size: int | None
    ) -> CodedSink:
        cell_size = self._settings.cell_size
        stripe = code.needed * cell_size
        unit_size = max(1, self._unit_bytes // stripe) * stripe
        capacity = max(1, self._settings.segment_size // unit_size) * unit_size
        room = None
        if size is not None:
            length = Striping(min(size, capacity), code.needed, cell_size).shard_length
            room = HEADER_SIZE + length + footer_size(length)
        await self._rows.open_own(segment_id, code.name, drives, cell_size)
        self._leased[segment_id] = None
        fanout = await self._create_all(
            segment_id, code, drives, cell_size=cell_size, quorum=code.write_quorum, room=room
        )
        return CodedSink(
            segment_id,
            code,
            drives,
            fanout,
            self._rows,
            self._threads,
            cell_size=cell_size,
            unit_size=unit_size,
            capacity=capacity,
        )

    async def _begin_staged(
        self,
        segment_id: UUID,
        policy_name: str,
        staged: StoragePolicy,
        drives: list[int],
        quorum: int,
        size: int | None,
    ) -> StagedSink:
        # The record's header and table belong to the segment as well.
        capacity = max(1, self._settings.segment_size // self._unit_bytes - 1) * self._unit_bytes
        room = None
        if size is not None:
            room = HEADER_SIZE + aligned(record_length(min(size, capacity)), GROUP_ALIGNMENT)
        drives = drives + [0] * (staged.copies - len(drives))
        await self._rows.open_own(segment_id, policy_name, drives, None)
        self._leased[segment_id] = None
        fanout = await self._create_all(
            segment_id, staged, drives, cell_size=0, quorum=quorum, room=room
        )
        return StagedSink(
            segment_id,
            drives,
            fanout,
            self._rows,
            self._threads,
            unit_size=self._unit_bytes,
            capacity=capacity,
        )

    async def _create_all(
        self,
        segment_id: UUID,
        code: StoragePolicy,
        drives: list[int],
        *,
        cell_size: int,
        quorum: int,
        room: int | None = None,
    ) -> Fanout:
        """A file on every drive. A drive that fails at once is replaced, in `drives` as well."""
        files: list[ShardFile | None] = [None] * len(drives)
        planned = list(drives)
        missing = [index for index, drive in enumerate(drives) if drive]
        for _ in range(2):
            created = await asyncio.gather(
                *(self._create(segment_id, code, at, drives[at], cell_size, room) for at in missing)
            )
            for index, file in zip(missing, created, strict=True):
                files[index] = file
            missing = [index for index in missing if files[index] is None]
            if not missing:
                break
            keep = [drive for at, drive in enumerate(drives) if at not in missing and drive]
            failed = [drives[at] for at in missing]
            others = [drive for drive in self._fleet.healthy() if drive.id not in failed]
            fresh = replace(others, code, segment_id, keep=keep, count=len(missing))
            for index in missing:
                drives[index] = 0
            missing = missing[: len(fresh)]
            for index, drive in zip(missing, fresh, strict=True):
                drives[index] = drive
        fanout = Fanout(
            files,
            quorum=quorum,
            grace_s=self._grace_s,
            on_bad=lambda index, why: self._bad_drive(drives[index], why),
        )
        if len(fanout.live) < quorum:
            await fanout.abandon()
            await self.abandon([segment_id])
            raise QuorumNotMet(durable=len(fanout.live), needed=quorum)
        if drives != planned:
            # What becomes of the files later is decided by the drives the row names.
            await self._rows.finish_own(segment_id, size=0, drives=drives, confirmed=None)
        return fanout

    async def _create(
        self,
        segment_id: UUID,
        code: StoragePolicy,
        index: int,
        drive_id: int,
        cell_size: int,
        room: int | None,
    ) -> ShardFile | None:
        name = ShardName(segment_id, EPOCH, index)
        purpose: Purpose = "shard" if cell_size else "pack"
        header = ShardHeader(
            cluster=self._fleet.cluster,
            name=name,
            layout="coded" if cell_size else "replicated",
            needed=code.needed,
            parity=code.parity,
            cell_size=cell_size,
        )
        try:
            store = self._fleet.store(drive_id)
            return await store.create(
                name,
                purpose=purpose,
                size_bytes=room,
                header=header.pack(),
                # Parity is read only when something is lost.
                uncached=bool(cell_size) and index >= code.needed,
            )
        except (StoreError, OSError) as why:
            self._bad_drive(drive_id, str(why))
            return None

    def _bad_drive(self, drive_id: int, why: str) -> None:
        log.warning("Drive %s temporarily excluded from large uploads: %s", drive_id, why)
        self._avoided.add(drive_id, why)
