"""What a round of the conversion needs before it copies, and before it deletes MinIO's files."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from uuid import UUID

from objects import blocking
from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import JOURNAL, RECLAIM
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import default_policy, shortage, space
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.models import SegmentCheck
from storage_nodes.policy import policy
from workers.helpers import moving
from workers.helpers.storage import Storage, run, storage

Scrub = Callable[[SegmentRow, Storage], object]

_WAIT_S, _POLL_S, _REPAIR_S, _RETRY_S = 60.0, 0.1, 2.0, 30.0
# The conversion leaves this part of the free space to clients.
_SPARED = 0.1
_TO_WRITE = """
SELECT sum(v.size - coalesce(t.done_bytes, 0)) FROM version v
  LEFT JOIN tier_transfer t ON t.version_id = v.id AND t.job = 'convert' WHERE v.id = ANY (%s)
"""
_SEGMENTS = """
SELECT DISTINCT segment_id, version_id FROM extent
 WHERE version_id = ANY (%s)
"""
_LAST_CHANGE = "SELECT xid::text, id FROM change ORDER BY change.xid DESC, id DESC LIMIT 1"
_IS_JOURNALED = """
SELECT (xid, id) >= (%s::xid8, %s) FROM journal_state
 WHERE snapshot IS NOT NULL AND origin = journal_origin()
"""


def room_bytes() -> int:
    """How many bytes of objects the drives can take, once their garbage is reclaimed."""
    rules, free = policy(default_policy.current()), []
    for store in storage().stores.values():
        with suppress(StoreError, OSError):
            found = run(store.space())
            free.append(found.free_bytes + found.trash_bytes)
    if not free:
        raise NotYet("No drive answers.", after_s=_RETRY_S)
    width = min(rules.width, len(free))
    return (sorted(free)[-width] + space.retired_bytes() // len(free)) * rules.needed


def until_reclaimed() -> Iterator[None]:
    """Yields while the staging copies of earlier rounds take much of the room."""
    until, rules = clock.monotonic() + _WAIT_S, policy(default_policy.current())
    allowed = room_bytes() * rules.width // rules.needed // 4
    if space.retired_bytes() > allowed:
        enqueue(RECLAIM, shortage.SUBJECT)
    while space.retired_bytes() > allowed and clock.monotonic() < until:
        time.sleep(_POLL_S)
        yield


def has_room(version_ids: Sequence[UUID]) -> bool:
    return int(statements.one(_TO_WRITE, version_ids) or 0) <= room_bytes() * (1 - _SPARED)


def until_safe(parity: Mapping[UUID, int], scrub: Scrub) -> Iterator[None]:
    """Yields until the versions survive the loss of so many drives, and of the database."""
    verified: set[tuple[UUID, int]] = set()
    until = clock.monotonic() + _WAIT_S
    while pending := [
        one for one in _segments(parity) if (one[0].id, one[0].epoch) not in verified
    ]:
        for row, wanted in pending:
            if row.state == "open":
                layouts.seal(row.id, row.epoch)
                blocking.call(_leave_pack, row.id)
            elif row.rules.parity >= wanted and row.state != "dead":
                if _spare_shards(row, scrub) >= wanted:
                    verified.add((row.id, row.epoch))
                    until = clock.monotonic() + _WAIT_S
                else:
                    time.sleep(_REPAIR_S)
            yield
        if any((row.id, row.epoch) not in verified for row, _ in pending):
            _pause(until, "new copies to be encoded or repaired")
    [last] = statements.rows(_LAST_CHANGE) or [("0", 0)]
    enqueue(JOURNAL)
    while not statements.one(_IS_JOURNALED, *last):
        _pause(until, "the journal")
        yield


async def _leave_pack(store: Store, segment_id: UUID) -> None:
    store.segments.refused(segment_id)


def _pause(until: float, awaited: str) -> None:
    if clock.monotonic() > until:
        raise NotYet(f"waiting for {awaited}", after_s=_RETRY_S)
    time.sleep(_POLL_S)


def _segments(parity: Mapping[UUID, int]) -> list[tuple[SegmentRow, int]]:
    """Each with the parity that it needs. A lifecycle rule may have chosen a weaker policy."""
    wanted: dict[UUID, int] = {}
    for segment_id, version_id in moving.rows(_SEGMENTS, list(parity)):
        wanted[segment_id] = max(wanted.get(segment_id, 0), parity[version_id])
    rows = layouts.segments("id = ANY (%s)", list(wanted))
    if len(rows) < len(wanted):
        raise NotYet("waiting for a check of the metadata", after_s=_RETRY_S)
    return [(row, min(wanted[row.id], policy(row.policy).parity)) for row in rows]


def _spare_shards(row: SegmentRow, scrub: Scrub) -> int:
    """Read every shard from its disk. Negative if too few are intact."""
    began = statements.one("SELECT clock_timestamp()")
    scrub(row, storage())
    check = SegmentCheck.objects.filter(pk=row.id).first()
    intact = {
        drive
        for index, drive in enumerate(row.drives)
        if check and (at := check.verified_at(row.epoch, index, drive)) and at >= began
    }
    return len(intact) - row.rules.needed
