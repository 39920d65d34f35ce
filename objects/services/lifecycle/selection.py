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

import orjson
from django.db import transaction

from buckets.configuration.iceberg import CATALOG_PREFIX
from buckets.values import BucketView
from objects.engine.paging import bounds
from objects.maintenance.indexes import BY_AGE, DAY, SINCE, STATE
from objects.services import table_guard
from objects.services.lifecycle.actions import Action
from objstore_core.django_helpers import statements

# Rows examined per page, whether due or not.
PAGE_ROWS = 2048
# Days that one page may span.
PAGE_DAYS = 128
# Where a scan continues, as JSON values.
Position = list[Any]

_STATES = {
    "expire": "c",
    "expire_noncurrent": "n",
    "expire_marker": "m",
    "transition": "c",
    "transition_noncurrent": "n",
}
_SAME_KEY = "FROM version o WHERE same(o.bucket_id, v.bucket_id) AND same(o.key, v.key)"
_IS_WAREHOUSE = (
    "EXISTS (SELECT FROM bucket_document WHERE (bucket_id, kind) = (%(bucket)s, 'iceberg'))"
)
_HAS_MFA_DELETE = """EXISTS (
    SELECT FROM bucket_document WHERE kind = 'mfa_delete' AND bucket_id IN (%(bucket)s,
        (SELECT manifest_bucket(tenant_id, container_name) FROM bucket WHERE id = %(bucket)s)))"""
_IS_DUE = f"""(
    {STATE} = %(state)s AND {SINCE} < %(cutoff)s AND starts_with(key, %(prefix)s)
    AND tags @> %(tags)s::jsonb AND size > %(above)s AND size < %(below)s
    AND CASE WHEN %(moves)s THEN
        NOT is_marker AND storage_class = ANY (%(sources)s::text[]) AND tiering -> 'target' IS NULL
    WHEN %(with_protected)s THEN true
    ELSE coalesce(replication, '') NOT IN ('PENDING', 'FAILED')
        AND (is_latest AND NOT is_null
            OR NOT (lock_hold OR coalesce(retention_holds(lock_until), false)))
    END
    -- These two settings refuse such rules, but a merge of two histories can combine them.
    AND (%(moves)s OR %(state)s <> 'n' OR NOT {_HAS_MFA_DELETE})
    AND (NOT {_IS_WAREHOUSE} OR CASE WHEN %(state)s = 'c'
        THEN %(moves)s
        -- A standby must get the catalog's next version before it loses this one.
        ELSE NOT starts_with(key, '{CATALOG_PREFIX}')
            OR {SINCE} < trusted_time(now()) - interval '1 day' END)
    AND (%(state)s <> 'm' OR NOT EXISTS (SELECT {_SAME_KEY} AND o.rank > v.rank OFFSET 0))
    AND (%(keep)s = 0 OR EXISTS (SELECT {_SAME_KEY} AND o.rank < v.rank OFFSET %(keep)s))
)"""
_OF_STATE = f"FROM version v WHERE same(bucket_id, %(bucket)s) AND {STATE} = %(state)s AND {BY_AGE}"
# Two probes, because a row comparison would scan the rest of the present day.
_NEXT_DAYS = f"""
    WITH RECURSIVE days (class, day) AS (
        SELECT %(storage_class)s::text, %(day)s::date
        UNION ALL
        SELECT next.* FROM days, LATERAL (
            (SELECT storage_class, {DAY} {_OF_STATE} AND storage_class = days.class
                AND (NOT %(moves)s OR days.class = ANY (%(sources)s::text[]))
                AND {DAY} > days.day AND {DAY} <= %(last_day)s ORDER BY {DAY} LIMIT 1)
            UNION ALL
            (SELECT storage_class, '-infinity' {_OF_STATE} AND storage_class > days.class
              ORDER BY storage_class LIMIT 1)
            LIMIT 1) next)
    SELECT class, day::text FROM days OFFSET 1 LIMIT %(days)s
"""
# `starts` has a position in each day. `place` says which of them a row follows, counting from 1.
_PAGE = f"""
    SELECT place, found.* FROM json_array_elements(%(starts)s) WITH ORDINALITY AS s (start, place),
    LATERAL (SELECT start ->> 0 AS class, (start ->> 1)::date AS day, start ->> 2 AS after_key,
                    (start ->> 3)::bigint AS after_rank OFFSET 0) d,
    LATERAL (
        SELECT id, key, size, is_null, rank, {_IS_DUE} AS is_due {_OF_STATE}
           AND storage_class = d.class AND {DAY} = d.day
           AND key >= after_key AND (key > after_key OR rank > after_rank)
           AND (%(upper)s::text IS NULL OR key < %(upper)s)
         ORDER BY key, rank LIMIT %(rows)s) found
    ORDER BY place LIMIT %(rows)s
"""
# The last row of a page, or nulls unless it is full.
_END = "(array_agg(place))[%(rows)s], (array_agg(key))[%(rows)s], (array_agg(rank))[%(rows)s]"
_STILL_DUE = f"""
    SELECT id::text FROM version v WHERE among(id, %(ids)s::uuid[]) AND {_IS_DUE} IS TRUE
"""
_UPLOADS = """
    SELECT id::text, key,
           (SELECT coalesce(sum(size), 0)::bigint FROM part WHERE upload_id = u.id), false
      FROM upload u
     WHERE bucket_id = %(bucket)s AND state = 'open' AND initiated < %(cutoff)s
       AND starts_with(key, %(prefix)s) AND id > %(after)s::uuid
       -- A large replica or import may take days. Its age counts from its latest piece.
       AND NOT (headers ? 'x-objstore-staged' AND EXISTS (
           SELECT FROM part WHERE upload_id = u.id AND last_modified >= %(cutoff)s))
     ORDER BY u.id LIMIT %(rows)s
"""
PREFER_INDEXES = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off"
_FIRST_RANK = -(2**63)


class Due(NamedTuple):
    """A version, or an upload with the size of its parts."""

    id: str
    key: str
    size: int
    is_null: bool


def pages(
    bucket_id: UUID,
    action: Action,
    position: Position | None = None,
    *,
    with_protected: bool = False,
) -> Iterator[tuple[list[Due], Position]]:
    """Pages of what is due, which may be empty, each with the position after it.

    For forecasts, `with_protected` adds versions that are locked or wait for replication.
    """
    values = _values(bucket_id, action) | {"with_protected": with_protected}
    if action.kind == "abort_upload":
        [after] = position or [str(UUID(int=0))]
        while rows := statements.rows(_UPLOADS, **values, after=after):
            after = rows[-1][0]
            yield [Due(*row) for row in rows], [after]
        return
    listing = "json_agg(json_build_array(id, key, size, is_null)) FILTER (WHERE is_due)::text"
    for due, reached in _scan(listing, values, position):
        yield list(map(Due._make, orjson.loads(due or "[]"))), reached


def counts(bucket_id: UUID, action: Action) -> Iterator[int]:
    """The lengths of `pages`, without fetching their rows."""
    if action.kind == "abort_upload":
        return (len(due) for due, _ in pages(bucket_id, action))
    counting = "count(*) FILTER (WHERE is_due)"
    return (count for count, _ in _scan(counting, _values(bucket_id, action), None))


def _scan(
    aggregate: str, values: dict[str, Any], position: Position | None
) -> Iterator[tuple[Any, Position]]:
    """The value of an SQL aggregate over each page of versions, and the position after it."""
    # The key is None once a day is finished.
    position = position or ["", "infinity", None, 0]
    starts = [] if position[2] is None else [position]
    while True:
        with transaction.atomic():
            statements.changed(PREFER_INDEXES)
            if not starts:
                days = statements.rows(
                    _NEXT_DAYS, **values, storage_class=position[0], day=position[1]
                )
                if not days:
                    return
                starts = [[*day, values["prefix"], _FIRST_RANK] for day in days]
            [(result, place, key, rank)] = statements.rows(
                f"SELECT {aggregate}, {_END} FROM ({_PAGE}) page",
                **values,
                starts=orjson.dumps(starts).decode(),
            )
        if place is None:
            position, starts = [*starts[-1][:2], None, 0], []
        else:
            position = [*starts[place - 1][:2], key, rank]
            starts = [position, *starts[place:]]
        yield result, position


def unguarded(bucket: BucketView, action: Action, candidates: Sequence[Due]) -> Sequence[Due]:
    """Those that no Iceberg table needs where they are. Call it outside a transaction."""
    if not (candidates and bucket.plan.is_warehouse and action.kind == "transition"):
        return candidates
    assert action.target is not None
    guard, target = table_guard.for_job(bucket), bucket.storage_class(action.target)
    return [one for one in candidates if guard.allows_transition(one.key, target)]


def still_due(bucket_id: UUID, action: Action, candidates: Sequence[Due]) -> list[Due]:
    """Those that the action applies to now. The caller holds their keys' locks."""
    if action.kind == "abort_upload":
        return list(candidates)  # nothing that the rule looks at can change
    ids = "{" + ",".join(one.id for one in candidates) + "}"  # much faster than adapting a list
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
        "with_protected": False,
        "sources": list(action.sources),
        "rows": PAGE_ROWS,
        "days": PAGE_DAYS,
    }
