"""The SQL of segments as their owner and their readers ask it.

Here: opening, leases, sealing, abandoning, fresh locations, damage. Not here: what a commit does to
segments (`sql/segments.sql`, called by the commit functions), jobs that change layouts.

Leases count in the database's time. Writing calls that fail say nothing about whether they took
effect: every one of them may be repeated, or left to the lease's expiry.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Protocol
from uuid import UUID

from storage_nodes.located import Located

MISC = "misc"

_OPEN = """
INSERT INTO segment (id, storage_policy, layout, state, epoch, owner, lease_until, drives,
                     confirmed, cell_size)
VALUES (%s, %s, %s, %s, 1, %s, now() + make_interval(secs => %s), %s, %s, %s)
"""
# IS TRUE keeps the planner from walking the partial index on state instead of probing by id.
_RENEW = """
UPDATE segment s SET
    lease_until = now() + make_interval(secs => %s),
    size = greatest(s.size, %s), confirmed = coalesce(%s::bigint[], s.confirmed)
WHERE s.id = %s AND s.owner = %s AND (s.state IN ('open', 'writing')) IS TRUE RETURNING s.id
"""
# A commit locks several segments too, so waiting for one of them could deadlock.
_RENEW_ALL = """
UPDATE segment SET lease_until = now() + make_interval(secs => %s)
WHERE id IN (
    SELECT id FROM segment WHERE id = ANY(%s) AND owner = %s AND (state = 'writing') IS TRUE
    FOR NO KEY UPDATE SKIP LOCKED
) RETURNING id
"""
_SEAL = "SELECT segment_seal(%s, %s, %s, %s, %s::bigint[])"
_FINISH = """
UPDATE segment SET size = %s, drives = %s, confirmed = coalesce(%s::bigint[], confirmed),
                   changed = now()
WHERE id = %s AND owner = %s AND (state = 'writing') IS TRUE RETURNING id
"""
_ABANDON = """
UPDATE segment SET state = 'dead', owner = NULL, lease_until = NULL, changed = now()
WHERE id = ANY(%s) AND owner = %s AND (state = 'writing') IS TRUE RETURNING id
"""
_FRESH = """
SELECT layout, state, epoch, drives, size, cell_size, stored_size FROM segment WHERE id = %s
"""
_READ_FAILED = "SELECT segment_read_failed(%s, %s, %s::integer[], %s, %s, %s)"
_NOTICED = """
    SELECT CASE WHEN segment_noticed(%(id)s, %(epoch)s, %(index)s, %(state)s)
           THEN (SELECT drives[%(index)s + 1] FROM segment WHERE id = %(id)s) END
"""


class Lanes(Protocol):
    """What is needed of `objstore_core.base.db.pools.Lanes`."""

    async def fetch(
        self, role: str, sql: str, params: Any = None, *, writes: bool | None = None
    ) -> list[tuple[Any, ...]]: ...


@dataclass(frozen=True, slots=True)
class Whereabouts:
    """A segment's location as its row says now."""

    layout: str
    state: str
    epoch: int
    drives: Sequence[int]
    size: int
    cell_size: int | None
    stored_size: int | None = None


class SegmentRows:
    """The rows of segments, asked by one process (`owner`).

    Leases go through connections of their own, so that nothing busy can let them expire.
    """

    def __init__(self, lanes: Lanes, leases: Lanes, *, owner: str, lease_s: float) -> None:
        self._lanes = lanes
        self._leases = leases
        self._lease_s = lease_s
        self.owner = owner

    async def open_pack(self, segment_id: UUID, policy_name: str, drives: Sequence[int]) -> None:
        """A pack segment that may be appended to; committed before its first byte."""
        confirmed = [0] * len(drives)
        await self._open(segment_id, policy_name, "replicated", "open", drives, confirmed, None)

    async def open_own(
        self, segment_id: UUID, policy_name: str, drives: Sequence[int], cell_size: int | None
    ) -> None:
        """A segment that uploads write whole: coded in cells of that size, or staged as copies."""
        layout = "coded" if cell_size else "replicated"
        confirmed = None if cell_size else [0] * len(drives)
        await self._open(segment_id, policy_name, layout, "writing", drives, confirmed, cell_size)

    async def _open(
        self,
        segment_id: UUID,
        policy_name: str,
        layout: str,
        state: str,
        drives: Sequence[int],
        confirmed: list[int] | None,
        cell_size: int | None,
    ) -> None:
        await self._lanes.fetch(
            MISC,
            _OPEN,
            (
                segment_id,
                policy_name,
                layout,
                state,
                self.owner,
                self._lease_s,
                list(drives),
                confirmed,
                cell_size,
            ),
            writes=True,
        )

    async def renew(
        self, segment_id: UUID, size: int = 0, confirmed: Sequence[int] | None = None
    ) -> bool:
        """Keep it ours, and record what each copy durably holds. False: it is no longer ours."""
        lengths = None if confirmed is None else list(confirmed)
        given = (self._lease_s, size, lengths, segment_id, self.owner)
        return bool(await self._leases.fetch(MISC, _RENEW, given, writes=True))

    async def renew_all(self, segment_ids: Sequence[UUID]) -> None:
        """Keep these uploads' segments ours, with one statement unless some are locked."""
        given = (self._lease_s, list(segment_ids), self.owner)
        renewed = await self._leases.fetch(MISC, _RENEW_ALL, given, writes=True)
        for segment_id in set(segment_ids) - {row[0] for row in renewed}:
            await self.renew(segment_id)

    async def seal(self, segment_id: UUID, epoch: int, size: int, confirmed: Sequence[int]) -> bool:
        """No commit of new bytes can follow; encode and repair are owed. False: not ours."""
        given = (segment_id, epoch, self.owner, size, list(confirmed))
        rows = await self._leases.fetch(MISC, _SEAL, given, writes=True)
        return bool(rows[0][0])

    async def finish_own(
        self,
        segment_id: UUID,
        *,
        size: int,
        drives: Sequence[int],
        confirmed: Sequence[int] | None,
    ) -> bool:
        """What was made durable of an upload's segment; drive 0 where a shard is still missing.

        The commit then makes it stored (or sealed) and owes the missing ones.
        """
        lengths = None if confirmed is None else list(confirmed)
        given = (size, list(drives), lengths, segment_id, self.owner)
        return bool(await self._lanes.fetch(MISC, _FINISH, given, writes=True))

    async def abandon(self, segment_ids: Sequence[UUID]) -> None:
        """These uploads' segments will not be committed; `collect` removes them."""
        await self._lanes.fetch(MISC, _ABANDON, (list(segment_ids), self.owner), writes=True)

    async def whereabouts(self, segment_id: UUID) -> Whereabouts | None:
        """Where the segment is now; None when there is no such segment any more."""
        rows = await self._lanes.fetch(MISC, _FRESH, (segment_id,), writes=False)
        return Whereabouts(*rows[0]) if rows else None

    async def noticed(self, segment_id: UUID, epoch: int, index: int, state: str) -> int | None:
        """A read met a shard that is `missing` or `corrupt`: remember it and owe a repair.

        Which drive it is on; None when the segment has another layout by now.
        """
        given = {"id": segment_id, "epoch": epoch, "index": index, "state": state}
        rows = await self._lanes.fetch(MISC, _NOTICED, given, writes=True)
        found: int | None = rows[0][0]
        return found

    async def read_failed(self, located: Located, start: int, stop: int, is_certain: bool) -> bool:
        """Whether this range of an extent is lost. `is_certain` rules out a passing fault."""
        at, drives = located.content_offset, list(located.drives)
        given = (located.segment_id, located.epoch, drives, at + start, at + stop, is_certain)
        return bool((await self._lanes.fetch(MISC, _READ_FAILED, given, writes=True))[0][0])
