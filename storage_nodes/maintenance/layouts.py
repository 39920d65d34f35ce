"""The rows of segments as background work asks and changes them; synchronous, one question each.

Here: what a segment looks like, new layouts, moved shards. Not here: what became of the files they
replaced (`retired`), bytes, extents.
Every change is a compare-and-set in a SQL function (`sql/rewrites.sql`); false means the segment is
no longer what the caller read, and nothing was changed.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.policy import StoragePolicy, policy

# Longer than any attempt lives: the broker's workers end a task after 7,000 s at most.
INTENT_S = 7200.0


@dataclass(frozen=True, slots=True, kw_only=True)
class SegmentRow:
    """One segment as its row was when it was read."""

    id: UUID
    policy: str
    layout: str
    state: str
    epoch: int
    size: int
    drives: tuple[int, ...]
    cell_size: int | None
    confirmed: tuple[int, ...] | None
    sealed_at: datetime | None
    successor: UUID | None
    stored_size: int | None = None  # of a compressed one
    lost_ranges: tuple[int, ...] = ()  # starts and stops

    @property
    def rules(self) -> StoragePolicy:
        """What its present layout is held to: the policy's, or those until it is coded."""
        return policy(self.policy) if self.layout == "coded" else policy(self.policy).staged()

    @property
    def shard_bytes(self) -> int:
        """The approximate size of each shard or copy."""
        return (self.stored_size or self.size) // self.rules.needed

    def coded_layout(self, cluster: UUID) -> CodedLayout:
        """The shards of a segment whose layout is `coded`."""
        return CodedLayout(
            cluster=cluster,
            segment=self.id,
            epoch=self.epoch,
            policy=policy(self.policy),
            cell_size=self.cell_size or 0,
            size=self.stored_size or self.size,
            drives=self.drives,
            unpacked_size=self.size if self.stored_size else 0,
        )

    def is_where(self, other: "SegmentRow") -> bool:
        """Is that the same layout on the same drives?"""
        return (self.epoch, self.layout, self.drives) == (other.epoch, other.layout, other.drives)


# SQL over `segment`: those that can be verified and moved, and `needed` of their present layout.
AT_REST = "state IN ('sealed', 'stored')"
NEEDED = """CASE WHEN layout = 'coded' AND starts_with(storage_policy, 'ec-')
    THEN split_part(storage_policy, '-', 2)::integer ELSE 1 END"""
SHARD_BYTES = f"(coalesce(stored_size, size) / {NEEDED})"
# Those that do not wait for `encode`.
FINAL = "(state = 'stored' OR (state = 'sealed' AND starts_with(storage_policy, 'rep-')))"
# Those at rest, and open packs that hold acknowledged data.
HOLDS_DATA = f"""({AT_REST}
    OR state = 'open' AND EXISTS (SELECT FROM extent WHERE segment_id = segment.id))"""

_COLUMNS = (
    "id, storage_policy, layout, state, epoch, size, drives, cell_size, confirmed, sealed_at,"
    " successor, stored_size, lost_ranges"
)


def segment(segment_id: UUID) -> SegmentRow | None:
    found = segments("id = %s", segment_id)
    return found[0] if found else None


def successor(segment_id: UUID) -> SegmentRow | None:
    """The segment that has the bytes of this one now: itself, unless it was gathered into another.

    None or a dead one: nobody has them, because nothing names them any more.
    """
    now = segment(segment_id)
    while now is not None and now.state == "dead" and now.successor is not None:
        now = segment(now.successor)
    return now


def segments(condition: str, *params: Any) -> list[SegmentRow]:
    """The segments for which an SQL condition holds; it may go on with an order and a limit."""
    rows = statements.rows(f"SELECT {_COLUMNS} FROM segment WHERE {condition}", *params)
    return [_segment(row) for row in rows]


def count(condition: str, *params: Any) -> int:
    """The number of segments for which an SQL condition holds."""
    return int(statements.one(f"SELECT count(*) FROM segment WHERE {condition}", *params))


def walk(after: str | None, condition: str, *params: Any) -> Iterator[SegmentRow]:
    """The segments after an id for which an SQL condition holds, read a page at a time."""
    last = UUID(after) if after else UUID(int=0)
    while page := segments(f"id > %s AND {condition} ORDER BY id LIMIT 200", last, *params):
        yield from page
        last = page[-1].id


def seal_open(condition: str, *params: Any) -> int:
    """Seal open packs early; how many. A refused write is repeated in its gateway's spare pack,
    so that one is left for the next call.
    """
    packs = statements.rows(
        "SELECT DISTINCT ON (owner, storage_policy) id, epoch FROM segment"
        f" WHERE state = 'open' AND {condition} ORDER BY owner, storage_policy, id",
        *params,
    )
    return sum(seal(*pack) for pack in packs)


def small_sealed(policy: str, below_bytes: int, limit: int) -> list[SegmentRow]:
    """Sealed pack segments of this policy that wait to be coded and are small, oldest first."""
    return segments(
        "state = 'sealed' AND layout = 'replicated' AND storage_policy = %s AND size < %s"
        " AND lost_ranges IS NULL ORDER BY id LIMIT %s",
        policy,
        below_bytes,
        limit,
    )


def leases_run_out(limit: int) -> list[tuple[UUID, int]]:
    """Open segments whose owner has not renewed its lease: id and epoch."""
    return [
        (row[0], row[1])
        for row in statements.rows(
            "SELECT id, epoch FROM segment WHERE state = 'open' AND lease_until < clock_timestamp()"
            " ORDER BY id LIMIT %s",
            limit,
        )
    ]


def seal(segment_id: UUID, epoch: int) -> bool:
    """Close an open segment to commits, whoever owned it; encode is owed with it.

    It ends at its last extent, so it stays open while the ledger counts one that is missing.
    """
    asked = "SELECT segment_seal(%s, %s, NULL, NULL, NULL) WHERE segment_is_accounted(%s)"
    is_sealed = statements.one(asked, segment_id, epoch, segment_id)
    if is_sealed:
        metrics.segments_sealed.add(("lease",))
    return bool(is_sealed)


def begin_layout(row: SegmentRow, drives: Sequence[int]) -> int | None:
    """The epoch of a new layout, its files owed to collect until `swap_layout` takes them over."""
    epoch = statements.one(
        "SELECT layout_begin(%s, %s, %s, make_interval(secs => %s))",
        row.id,
        row.epoch,
        list(drives),
        INTENT_S,
    )
    return None if epoch is None else int(epoch)


def give_back(segment_id: UUID, epoch: int) -> None:
    """The attempt at this layout has failed: its files may be collected at once."""
    statements.rows(
        "UPDATE retired_layout SET not_before = clock_timestamp() WHERE segment_id = %s"
        " AND epoch = %s AND trashed_at IS NULL AND NOT EXISTS (SELECT FROM segment s"
        " WHERE s.id = segment_id AND s.epoch = retired_layout.epoch) RETURNING id",
        segment_id,
        epoch,
    )


def open_target(
    segment_id: UUID,
    policy: str,
    *,
    owner: str,
    drives: Sequence[int],
    cell_size: int | None,
    size: int,
    stored_size: int | None = None,
) -> None:
    """A segment that others are gathered into, replicated if it has no `cell_size`; dead by itself
    if nobody finishes it.
    """
    statements.rows(
        "INSERT INTO segment (id, storage_policy, layout, state, epoch, owner, lease_until, drives,"
        " cell_size, size, stored_size, confirmed) VALUES (%s, %s, %s, 'writing', 1, %s,"
        " clock_timestamp() + make_interval(secs => %s), %s, %s, %s, %s, %s) RETURNING id",
        segment_id,
        policy,
        "coded" if cell_size else "replicated",
        owner,
        INTENT_S,
        list(drives),
        cell_size,
        size,
        stored_size,
        None if cell_size else [size] * len(drives),
    )


def give_up_target(segment_id: UUID, owner: str) -> None:
    """Nobody will finish this segment."""
    statements.rows(
        "UPDATE segment SET state = 'dead', owner = NULL, lease_until = NULL, changed = now()"
        " WHERE id = %s AND owner = %s AND state = 'writing' RETURNING id",
        segment_id,
        owner,
    )


def mark_incompressible(segment_id: UUID) -> None:
    """Compression would save too little, and is not tried on this segment again."""
    statements.changed("UPDATE segment SET is_incompressible = true WHERE id = %s", segment_id)


def known_damage(row: SegmentRow) -> dict[int, str]:
    """Shards of this layout that somebody found missing or corrupt: index -> which."""
    found = statements.rows(
        "SELECT index, state FROM segment_shard WHERE segment_id = %s AND epoch = %s",
        row.id,
        row.epoch,
    )
    return {index: state for index, state in found if index < len(row.drives)}


def noticed(row: SegmentRow, index: int, state: str) -> bool:
    """A shard was found missing or corrupt: its repair is owed."""
    is_owed = statements.one(
        "SELECT segment_noticed(%s, %s, %s, %s)", row.id, row.epoch, index, state
    )
    if is_owed:
        metrics.shards_noticed.add((state,))
    return bool(is_owed)


def begin_shard(row: SegmentRow, index: int, drive: int) -> bool:
    """The intent to write one shard onto a drive that holds none of this segment."""
    return bool(
        statements.one(
            "SELECT shard_begin(%s, %s, %s, %s, make_interval(secs => %s))",
            row.id,
            row.epoch,
            index,
            drive,
            INTENT_S,
        )
    )


def queue_spread(row: SegmentRow) -> None:
    """Queue a rebalance of this segment if its shards could be spread more safely."""
    statements.one("SELECT segment_queue_spread(%s)", row.id)


def swap_shard(row: SegmentRow, index: int, *, old: int, new: int, grace_s: float) -> bool:
    """The shard is on `new` from now on; what lies on `old` is retired."""
    return bool(
        statements.one(
            "SELECT shard_swap(%s, %s, %s, %s, %s, make_interval(secs => %s))",
            row.id,
            row.epoch,
            index,
            old,
            new,
            grace_s,
        )
    )


def mended(row: SegmentRow, index: int, drive: int) -> bool:
    """The shard is in order where the row says it is."""
    asked = "SELECT shard_mended(%s, %s, %s, %s)"
    return bool(statements.one(asked, row.id, row.epoch, index, drive))


def bury_abandoned(limit: int, grace_s: float) -> int:
    """Writers' own segments whose lease ran out, and those given up, are on their way out."""
    given_up = statements.rows(
        "SELECT bury(id, make_interval(secs => %s)) FROM (SELECT id FROM segment s"
        " WHERE state = 'dead' AND NOT EXISTS (SELECT FROM retired_layout r"
        " WHERE r.segment_id = s.id AND r.epoch = s.epoch) ORDER BY id LIMIT %s) AS abandoned",
        grace_s,
        limit,
    )
    expired = statements.one("SELECT bury_abandoned(%s, make_interval(secs => %s))", limit, grace_s)
    return len(given_up) + int(expired)


# Whoever appends to an open segment renews its lease every few seconds.
_OPEN_S = 600.0
_PULL_BACK = (
    """
    UPDATE segment SET lease_until = clock_timestamp() + make_interval(secs => %(open_s)s)
     WHERE state = 'open'
       AND lease_until > clock_timestamp() + 2 * make_interval(secs => %(open_s)s)
    """,
    """
    UPDATE segment SET lease_until = clock_timestamp() + make_interval(secs => %(intent_s)s)
     WHERE state = 'writing'
       AND lease_until > clock_timestamp() + 2 * make_interval(secs => %(intent_s)s)
    """,
    """
    UPDATE retired_layout SET not_before = clock_timestamp() + make_interval(secs => %(intent_s)s)
     WHERE trashed_at IS NULL
       AND not_before > clock_timestamp() + 2 * make_interval(secs => %(intent_s)s)
    """,
)


def pull_back() -> None:
    """Times further ahead than any lease or intent reaches were written by a clock that has been
    put back since: what they hold up would wait until they come again.
    """
    settings = config()
    open_s = max(_OPEN_S, settings.packing.lease_s)
    intent_s = max(INTENT_S, settings.jobs.grace_s)
    for statement in _PULL_BACK:
        statements.changed(statement, open_s=open_s, intent_s=intent_s)


_TO_ENCODE = """
    SELECT id, sealed_at AS since FROM segment
     WHERE state = 'sealed' AND layout = 'replicated' AND storage_policy LIKE 'ec-%%'
"""
_TO_REPAIR = """
    SELECT s.id, min(d.noticed) AS since
      FROM segment_shard d, LATERAL (SELECT * FROM segment WHERE id = d.segment_id OFFSET 0) s
     WHERE s.epoch = d.epoch AND s.state IN ('sealed', 'stored') GROUP BY s.id
"""
# Those whose lost data has all been deleted, so that their damage can be removed.
_TO_HEAL = """
    SELECT id, 'epoch'::timestamptz AS since FROM segment s
     WHERE lost_ranges IS NOT NULL AND state IN ('sealed', 'stored') AND NOT EXISTS (
         SELECT FROM extent e WHERE e.segment_id = s.id AND overlaps_loss(
             lost_ranges, "offset", coalesce(segment_record_length(record_size), length)) OFFSET 0)
"""


def owe_forgotten(after_s: float, limit: int) -> int:
    """Owe the work on segments that has waited for `after_s` and that nobody owes; how many."""
    return sum(
        len(
            statements.rows(
                f"SELECT owe(%s, todo.id::text) FROM (SELECT todo.id FROM ({todo}) AS todo"
                " WHERE since NOT BETWEEN clock_timestamp() - make_interval(secs => %s)"
                " AND clock_timestamp() AND NOT EXISTS"
                " (SELECT FROM job j WHERE j.family = %s AND j.key = todo.id::text)"
                " ORDER BY todo.id LIMIT %s) AS todo",
                family,
                after_s,
                family,
                limit,
            )
        )
        for family, todo in (("encode", _TO_ENCODE), ("repair", _TO_REPAIR), ("repair", _TO_HEAL))
    )


def _segment(row: tuple[Any, ...]) -> SegmentRow:
    return SegmentRow(
        id=row[0],
        policy=row[1],
        layout=row[2],
        state=row[3],
        epoch=row[4],
        size=row[5],
        drives=tuple(row[6]),
        cell_size=row[7],
        confirmed=None if row[8] is None else tuple(row[8]),
        sealed_at=row[9],
        successor=row[10],
        stored_size=row[11],
        lost_ranges=tuple(row[12] or ()),
    )
