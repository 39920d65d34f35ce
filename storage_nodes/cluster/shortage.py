"""What a process that reads and writes segments does when drives are short of space.

A write that finds no room waits for the `reclaim` job. That job cuts the grace period of deleted
data short, except for the segments that a read in progress has leased here.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from typing import TypeVar
from uuid import UUID

import psycopg

from objstore_core.base import clock
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import NotEnoughDrives, QuorumNotMet, StoreError
from storage_nodes.cluster.capacity import is_full
from storage_nodes.cluster.fleet import Avoided
from storage_nodes.cluster.inventory import Inventory
from storage_nodes.cluster.placement import in_group
from storage_nodes.policy import policy

log = logging.getLogger(__name__)

Result = TypeVar("Result")

# The subject of the `reclaim` job that a shortage queues.
SUBJECT = "shortage"
# A drive with room for fewer segments than this is short of space.
SHORT_SEGMENTS = 4
# Readers lease their segments well before that, since their view of the drives is seconds old.
LEASE_SEGMENTS = 64
WAIT_S = 15.0
_POLL_S = 0.2

_JOB = f"FROM job WHERE family = 'reclaim' AND key = '{SUBJECT}'"
_REQUEST = f"""
SELECT owe('reclaim', '{SUBJECT}') WHERE NOT EXISTS (SELECT {_JOB} AND state <> 'failed')
"""
_IS_RUNNING = f"""
SELECT {_JOB} AND state IN ('ready', 'leased') AND last_error = ''
   AND NOT EXISTS (SELECT FROM job_family WHERE name = 'reclaim' AND paused)
"""
_LEASE = """
UPDATE segment SET lease_until = clock_timestamp() + make_interval(secs => %s)
  FROM unnest(%s::uuid[], %s::bigint[]) AS needed (segment_id, at)
 WHERE id = segment_id AND (state = 'dead' OR state = 'stored' AND size <= at) RETURNING id
"""


class Shortage:
    """Belongs to one event loop."""

    def __init__(
        self, lanes: Lanes, inventory: Inventory, segment_size: int, avoided: Avoided
    ) -> None:
        self._avoided = avoided
        self._lanes = lanes
        self._inventory = inventory
        self._segment_size = segment_size
        self._polling: asyncio.Task[bool] | None = None

    def drives(self, segments: int = SHORT_SEGMENTS) -> set[int]:
        """The drives with less free space than so many segments."""
        least_bytes = segments * self._segment_size
        return {one.id for one in self._inventory.taking_writes() if one.free_bytes < least_bytes}

    def is_full(self, policy_name: str, copies: int) -> bool:
        """Whether lack of space explains a write that found too few drives."""
        drives = in_group(self._inventory.drives.values(), policy(policy_name))
        return is_full(drives, copies, self._segment_size, self._avoided.full())

    async def with_room(
        self, write: Callable[[], Awaitable[Result]], policy_name: str, copies: int
    ) -> Result:
        """Call `write`. If it finds no room, repeat it for `WAIT_S` while space is reclaimed."""
        try:
            return await write()
        except NotEnoughDrives, QuorumNotMet:
            if not (self._avoided.full() or self.is_full(policy_name, copies)):
                raise
        deadline = clock.monotonic() + WAIT_S
        await self._request()
        while True:
            before = self._free_bytes()
            is_last = not await self._poll() or clock.monotonic() > deadline
            if not is_last and self._free_bytes() <= before:
                continue
            try:
                return await write()
            except NotEnoughDrives, QuorumNotMet:
                if is_last:
                    raise

    async def reclaim(self) -> None:
        """Wait for the job, for at most `WAIT_S`, if any drive is short of space."""
        if self.drives():
            deadline = clock.monotonic() + WAIT_S
            await self._request()
            while await self._poll() and clock.monotonic() < deadline:
                pass
            self._avoided.forget_full()

    async def _request(self) -> None:
        """Queue the job, unless it is queued or running."""
        await self._change(_REQUEST, ())

    async def lease(
        self, segments: Collection[UUID], for_s: float = 3.0, offsets: Collection[int] = ()
    ) -> None:
        """Keep the old files of those that are dead, or that encoding cut off before the offset."""
        if segments:
            await self._change(_LEASE, (for_s, list(segments), list(offsets)))

    async def _change(self, statement: str, parameters: tuple[object, ...]) -> None:
        try:
            await self._lanes.fetch(MISC, statement, parameters, writes=True)
        except (StoreError, psycopg.Error) as error:
            log.warning("Space reclamation cannot reach the database", extra={"why": str(error)})

    def _free_bytes(self) -> int:
        return sum(one.free_bytes for one in self._inventory.taking_writes())

    async def _poll(self) -> bool:
        """Whether the job still runs. All waiting writes share one query."""
        if self._polling is None or self._polling.done():
            self._polling = asyncio.create_task(self._ask())
        return await asyncio.shield(self._polling)

    async def _ask(self) -> bool:
        await asyncio.sleep(_POLL_S)
        is_running = bool(await self._lanes.fetch(MISC, _IS_RUNNING))
        await self._inventory.refresh()
        return is_running
