"""The redundancy of a large store without a scan of all its segments.

The survey records a baseline: the redundancy of the segments that were undamaged and had not
changed lately. It holds for as long as the same drives can be read. All other segments are examined
on each call, so new damage and badly placed new data show at once. A segment that changes after the
survey counts with both its old and its new state, which can only understate the redundancy.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any

from objstore_core.django_helpers import statements
from objstore_core.jobs import sleep_state
from storage_nodes.cluster import exposure
from storage_nodes.cluster.redundancy import Redundancy, redundancy
from storage_nodes.maintenance.layouts import AT_REST, HOLDS_DATA

# Three intervals of the survey.
MAX_AGE_S = 900.0
# With more damaged segments than this, no baseline is recorded.
MAX_DAMAGED = 1000

# `changed` is the start of a transaction, which may commit after the survey has passed its row.
_TIMES = """
SELECT to_json(now()), to_json(least(now() - interval '1 minute', min(xact_start)))
  FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL
"""
_TOPOLOGY = """
SELECT md5(array_agg((d.id, d.state, n.state, n.zone_id, n.address) ORDER BY d.id)::text)
  FROM drive d JOIN node n ON n.id = d.node_id
"""
_DAMAGED = "SELECT DISTINCT segment_id::text FROM segment_shard LIMIT %s"
_AGE = "SELECT extract(epoch FROM now() - %s::timestamptz)"
_SETTLED = f"{AT_REST} AND changed < %(before)s AND id <> ALL (%(damaged)s::uuid[])"
_OTHERS = """id = ANY (ARRAY(
    SELECT id FROM segment WHERE changed >= %(before)s
    UNION SELECT id FROM segment WHERE state = 'open'
    UNION SELECT segment_id FROM segment_shard
    UNION SELECT unnest(%(damaged)s::uuid[])))"""


@dataclass(frozen=True, kw_only=True)
class Baseline:
    """It covers the segments that last changed before `before`, except the `damaged` ones."""

    at: str
    before: str
    damaged: list[str]
    topology: str
    levels: list[dict[str, Any]]
    counts: dict[str, Any]

    def is_valid(self) -> bool:
        """Whether it is recent, and no drive or node has changed its state since."""
        is_recent = 0 <= statements.one(_AGE, self.at) <= MAX_AGE_S or sleep_state.is_asleep()
        return bool(is_recent and statements.one(_TOPOLOGY) == self.topology)

    def current(self) -> tuple[dict[str, Any], Redundancy]:
        """What `exposure.of_store` and `redundancy` return, for all segments."""
        levels, counts = _examine(_OTHERS, before=self.before, damaged=self.damaged)
        stored = exposure.with_journal(exposure.merged([*self.levels, *levels]))
        return stored, counts + Redundancy(**self.counts)


def measure() -> Baseline | None:
    """Scan all segments. None if many are damaged, or a drive changed its state meanwhile."""
    [(at, before)] = statements.rows(_TIMES)
    damaged = [segment for (segment,) in statements.rows(_DAMAGED, MAX_DAMAGED + 1)]
    if len(damaged) > MAX_DAMAGED:
        return None
    topology = statements.one(_TOPOLOGY)
    levels, counts = _examine(_SETTLED, before=before, damaged=damaged)
    if statements.one(_TOPOLOGY) != topology:
        return None
    return Baseline(
        at=at,
        before=before,
        damaged=damaged,
        topology=topology,
        levels=levels,
        counts=asdict(counts),
    )


def _examine(condition: str, **params: Any) -> tuple[list[dict[str, Any]], Redundancy]:
    scope = f"SELECT id, size FROM segment WHERE {HOLDS_DATA} AND {condition}"
    return exposure.summary(scope, **params)["levels"], redundancy(condition, **params)
