"""Read times at the granularity of a day. Tests can shorten the day, as for lifecycle rules."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from objstore_core.base import clock
from objstore_core.base.config import config


def length() -> timedelta:
    return timedelta(seconds=config().lifecycle.day_s)


def today() -> datetime:
    """The start of the present day, which is midnight UTC."""
    now = clock.timestamp()
    return datetime.fromtimestamp(now - now % config().lifecycle.day_s, UTC)


def idle_days(last_read: datetime | None) -> int:
    """The whole days since the end of the day of the last read. Unknown counts as just read."""
    return 0 if last_read is None else max(0, (clock.now() - last_read) // length() - 1)
