"""How far the readers of the `change` table lag behind, and which transaction holds them up."""

from __future__ import annotations

from dataclasses import dataclass

from objstore_core.django_helpers import statements

# Shorter waits are ordinary commits in flight.
_BLOCKED_AFTER_S = 5.0

_CONSUMERS = """
SELECT name, state, change_lag(xid::text::xid8, change_id), reason FROM feed_cursor ORDER BY name
"""
_JOURNAL_LAG = """
SELECT change_lag(coalesce((SELECT xid FROM journal_state), '0'),
                  coalesce((SELECT id FROM journal_state), 0))
"""
_BLOCKER = """
SELECT horizon::text::bigint, a.pid, coalesce(a.usename, p.owner),
       coalesce(a.application_name, p.gid), change_lag(horizon, 0)
FROM change_horizon() horizon
LEFT JOIN pg_stat_activity a ON a.backend_xid = horizon::xid
LEFT JOIN pg_prepared_xacts p ON p.transaction = horizon::xid
WHERE a.pid <> pg_backend_pid() OR p.gid IS NOT NULL
"""


@dataclass(frozen=True, slots=True)
class Consumer:
    """A named cursor; `lag_s` is the age of its oldest unacknowledged change."""

    name: str
    state: str
    lag_s: float
    reason: str


@dataclass(frozen=True, slots=True)
class Blocker:
    """An open write transaction. A prepared one has no `pid`, and its name as `application`."""

    xid: int
    pid: int | None
    user: str | None
    application: str
    blocked_s: float


def consumers() -> list[Consumer]:
    """Ordered by name."""
    return [Consumer(*row) for row in statements.rows(_CONSUMERS)]


def journal_lag_s() -> float:
    """The age of the oldest change that is not on the drives yet; 0 if there is none."""
    return float(statements.one(_JOURNAL_LAG))


def blocker() -> Blocker | None:
    """The transaction that committed changes have been waiting behind, if any."""
    found = (Blocker(*row) for row in statements.rows(_BLOCKER))
    return next((one for one in found if one.blocked_s >= _BLOCKED_AFTER_S), None)
