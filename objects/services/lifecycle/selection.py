"""The query for what a lifecycle action applies to. Expiry, its re-check and the dry run share it.

The index `version_age` groups versions by state, storage class and day. A scan visits only the days
before the cutoff, and only the rule's prefix within each, so newer objects and other prefixes cost
nothing.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from datetime import UTC, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction

from objects.engine.paging import bounds
from objects.maintenance.indexes import BY_AGE, DAY, SINCE, STATE
from objects.services.lifecycle.actions import Action
from objstore_django import statements

# Rows examined per page, whether due or not.
PAGE_ROWS = 2000
# Where a scan continues, as JSON values.
Position = list[Any]

_STATES = {
    "expire": "c",
    "expire_noncurrent": "n",
    "expire_marker": "m",
    "transition": "c",
    "transition_noncurrent": "n",
}
_SAME_KEY = "FROM version o WHERE o.bucket_id = v.bucket_id AND o.key = v.key"
_IS_DUE = f"""(
    {STATE} = %(state)s AND {SINCE} < %(cutoff)s AND starts_with(key, %(prefix)s)
    AND tags @> %(tags)s::jsonb AND size > %(above)s AND size < %(below)s
    AND CASE WHEN %(moves)s THEN
        NOT is_marker AND storage_class = ANY (%(sources)s::text[]) AND tiering -> 'target' IS NULL
    ELSE coalesce(replication, '') NOT IN ('PENDING', 'FAILED')
        AND (is_latest AND NOT is_null OR NOT (lock_hold OR coalesce(lock_until > now(), false)))
    END
    AND (%(state)s <> 'm' OR NOT EXISTS (SELECT {_SAME_KEY} AND o.rank > v.rank OFFSET 0))
    AND (%(keep)s = 0 OR EXISTS (SELECT {_SAME_KEY} AND o.rank < v.rank OFFSET %(keep)s))
)"""
_OF_STATE = f"FROM version v WHERE bucket_id = %(bucket)s AND {STATE} = %(state)s AND {BY_AGE}"
# Two probes, because a row comparison would scan the rest of the present day.
_NEXT_DAY = f"""
    (SELECT storage_class, {DAY}::text {_OF_STATE} AND storage_class = %(storage_class)s
        AND {DAY} > %(day)s::date AND {DAY} <= %(last_day)s ORDER BY {DAY} LIMIT 1)
    UNION ALL
    (SELECT storage_class, '-infinity' {_OF_STATE} AND storage_class > %(storage_class)s
      ORDER BY storage_class LIMIT 1)
    LIMIT 1
"""
_PAGE = f"""
    SELECT id, key, size, is_null, rank, {_IS_DUE} {_OF_STATE}
       AND storage_class = %(storage_class)s AND {DAY} = %(day)s::date
       AND key >= %(key)s AND (key > %(key)s OR rank > %(rank)s)
       AND (%(upper)s::text IS NULL OR key < %(upper)s)
     ORDER BY key, rank LIMIT %(rows)s
"""
_STILL_DUE = f"SELECT id FROM version v WHERE id = ANY (%(ids)s::uuid[]) AND {_IS_DUE} IS TRUE"
_UPLOADS = """
    SELECT id, key, (SELECT coalesce(sum(size), 0)::bigint FROM part WHERE upload_id = u.id), false
      FROM upload u
     WHERE bucket_id = %(bucket)s AND state = 'open' AND initiated < %(cutoff)s
       AND starts_with(key, %(prefix)s) AND id > %(after)s::uuid
       -- A large replica or import may take days. Its age counts from its latest piece.
       AND NOT (headers ? 'x-objstore-staged' AND EXISTS (
           SELECT FROM part WHERE upload_id = u.id AND last_modified >= %(cutoff)s))
     ORDER BY id LIMIT %(rows)s
"""
PREFER_INDEXES = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off"
_FIRST_RANK = -(2**63)


class Due(NamedTuple):
    """A version, or an upload with the size of its parts."""

    id: UUID
    key: str
    size: int
    is_null: bool


def pages(
    bucket_id: UUID, action: Action, position: Position | None = None
) -> Iterator[tuple[list[Due], Position]]:
    """Pages of what is due, which may be empty, each with the position after it."""
    values = _values(bucket_id, action)
    if action.kind == "abort_upload":
        [after] = position or [str(UUID(int=0))]
        while rows := statements.rows(_UPLOADS, **values, after=after):
            after = str(rows[-1][0])
            yield [Due(*row) for row in rows], [after]
        return
    # The key is None once a day is finished.
    storage_class, day, key, rank = position or ["", "infinity", None, 0]
    while True:
        with transaction.atomic():
            statements.changed(PREFER_INDEXES)
            if key is None:
                rows = statements.rows(_NEXT_DAY, **values, day=day, storage_class=storage_class)
                if not rows:
                    return
                (storage_class, day), key, rank = rows[0], values["prefix"], _FIRST_RANK
                if action.target and storage_class not in action.sources:
                    day, key = "infinity", None
                    continue
            rows = statements.rows(
                _PAGE, **values, day=day, key=key, rank=rank, storage_class=storage_class
            )
        key, rank = (rows[-1][1], rows[-1][4]) if len(rows) == PAGE_ROWS else (None, 0)
        yield [Due(*row[:4]) for row in rows if row[5]], [storage_class, day, key, rank]


def still_due(bucket_id: UUID, action: Action, candidates: Sequence[Due]) -> list[Due]:
    """Those that the action applies to now. The caller holds their keys' locks."""
    if action.kind == "abort_upload":
        return list(candidates)  # nothing that the rule looks at can change
    ids = [one.id for one in candidates]
    due = {row[0] for row in statements.rows(_STILL_DUE, **_values(bucket_id, action), ids=ids)}
    return [one for one in candidates if one.id in due]


def _values(bucket_id: UUID, action: Action) -> dict[str, Any]:
    rule = action.rule
    keys = bounds(rule.prefix or "", "", None)
    assert keys is not None
    smallest = 0 if action.target is None else rule.smallest_to_move(action.target)
    return {
        "bucket": bucket_id,
        "state": _STATES.get(action.kind),
        "cutoff": action.cutoff,
        "last_day": (action.cutoff.astimezone(UTC) - timedelta.resolution).date(),
        "prefix": rule.prefix or "",
        "upper": keys.upper,
        "tags": json.dumps(rule.tags),
        "above": smallest - 1 if rule.size_greater_than is None else rule.size_greater_than,
        "below": rule.size_less_than or 2**63 - 1,
        "keep": action.keep_newer,
        "moves": action.target is not None,
        "sources": list(action.sources),
        "rows": PAGE_ROWS,
    }
