"""How long the clock must run steadily after a jump before anything expires by it."""

from __future__ import annotations

from datetime import datetime, timedelta

# A smaller step is believed at once. `clock_doubt` in objstore_core/jobs/sql/clock.sql agrees.
TOLERANCE_S = 3600.0
_MIN_WAIT_S, _MAX_WAIT_S = 600.0, 86_400.0


def wait_s(jump_s: float) -> float:
    """An hour for each day skipped: a weekend's shutdown is likelier than a year's."""
    return min(max(jump_s / 24, _MIN_WAIT_S), _MAX_WAIT_S) if jump_s > TOLERANCE_S else 0.0


def latest_plausible(now: datetime) -> datetime:
    """A stored time after this was written under another clock."""
    return now + timedelta(seconds=TOLERANCE_S)
