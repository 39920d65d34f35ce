"""How many more drives may be lost by what is stored now.

Here: counting the readable shards of segments at rest and of open packs. Not here: what data
written next would survive (`tolerance`), uploads that are not committed.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from objstore_core.django_helpers import statements
from storage_nodes.models import Drive, Node

# States of drives whose shards are put back elsewhere.
LOST = (Drive.State.GONE, Drive.State.REMOVED)

# Shards are looked at one by one only where a drive is away; a million such segments take 4 s.
# OFFSET 0: otherwise they are, anew, for each column that asks for `readable`.
_COUNT = """
    SELECT count(*) FILTER (WHERE readable < due), count(*) FILTER (WHERE is_silent),
           count(*) FILTER (WHERE readable < needed AND NOT is_examined), min(readable - needed)
      FROM (SELECT cardinality(s.drives) AS due,
                   CASE WHEN s.layout = 'coded' AND starts_with(s.storage_policy, 'ec-')
                        THEN split_part(s.storage_policy, '-', 2)::integer
                        WHEN %(on)s::integer IS NOT NULL AND s.size > ANY (s.confirmed)
                        THEN greatest(1, cardinality(s.drives) - 1)
                        ELSE 1 END AS needed,
                   s.drives && %(silent)s::integer[] AS is_silent,
                   s.lost_ranges IS NOT NULL AND %(on)s::integer IS NULL
                       AND NOT s.drives && %(may_return)s::integer[] AS is_examined,
                   CASE WHEN s.drives && %(away)s::integer[]
                        THEN (SELECT count(*) FROM unnest(s.drives) AS drive
                               WHERE drive <> ALL (%(away)s::integer[]))
                        ELSE cardinality(s.drives) END - coalesce(noticed.shards, 0) AS readable
              FROM segment s
              LEFT JOIN (SELECT b.segment_id, count(*) AS shards
                           FROM segment_shard b
                           JOIN LATERAL (SELECT * FROM segment WHERE id = b.segment_id OFFSET 0) at
                             ON at.epoch = b.epoch
                          WHERE b.state <> 'moving'
                            AND at.drives[b.index + 1] <> ALL (%(away)s::integer[])
                          GROUP BY b.segment_id) noticed ON noticed.segment_id = s.id
             WHERE (s.state IN ('sealed', 'stored') OR s.state = 'open'
                    AND EXISTS (SELECT FROM extent WHERE segment_id = s.id))
               AND (%(on)s::integer IS NULL OR s.drives @> ARRAY[%(on)s::integer])
               AND {condition}
            OFFSET 0) one
"""


@dataclass(frozen=True, kw_only=True)
class Redundancy:
    """Of segments at rest and open packs."""

    degraded: int  # have fewer shards than due that can be read now
    out_of_reach: int  # of these, have shards on nodes that are down
    unreadable: int  # without those whose losses are recorded by object
    spare_drives: int | None  # whichever so many are lost, all can be read; None: nothing is stored

    def __add__(self, other: Redundancy) -> Redundancy:
        spares = (one.spare_drives for one in (self, other) if one.spare_drives is not None)
        return Redundancy(
            degraded=self.degraded + other.degraded,
            out_of_reach=self.out_of_reach + other.out_of_reach,
            unreadable=self.unreadable + other.unreadable,
            spare_drives=min(spares, default=None),
        )


def redundancy(condition: str = "true", **params: Any) -> Redundancy:
    """Of the segments that meet an SQL condition, as drives and nodes are now."""
    return _count(None, condition, **params)


def needing(drive: int) -> int:
    """How many segments with a shard on this drive might not be read without it.

    Whatever was acknowledged is in two copies at least; until a repair has confirmed that each
    holds everything, as after a gateway was killed, all copies but one are needed.
    """
    return _count(without=drive).unreadable


def _count(without: int | None, condition: str = "true", **params: Any) -> Redundancy:
    """With `without`, only segments on that drive, as if it were lost."""
    lost = Drive.objects.filter(state__in=LOST).values_list("pk", flat=True)
    down = Drive.objects.filter(node__state=Node.State.DOWN).exclude(state__in=LOST)
    silent = list(down.values_list("pk", flat=True))
    # 0 stands for a shard without a drive.
    away = [without or 0, 0, *lost, *silent]
    gone = lost.filter(state=Drive.State.GONE)
    params["may_return"] = [*gone, *silent]
    [(degraded, out_of_reach, unreadable, spare)] = statements.rows(
        _COUNT.format(condition=condition), away=away, silent=silent, on=without, **params
    )
    return Redundancy(
        degraded=degraded,
        out_of_reach=out_of_reach,
        unreadable=unreadable,
        spare_drives=None if spare is None else max(0, spare),
    )
