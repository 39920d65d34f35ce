"""The lock of one version, and the x-amz-object-lock headers that describe it. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, NamedTuple

from buckets.configuration.object_lock import MODES
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument

MODE = "x-amz-object-lock-mode"
UNTIL = "x-amz-object-lock-retain-until-date"
LEGAL_HOLD = "x-amz-object-lock-legal-hold"
HEADERS = frozenset((MODE, UNTIL, LEGAL_HOLD))
BYPASS = "x-amz-bypass-governance-retention"
HOLD_STATUS = {"ON": True, "OFF": False}

# Leaves room for any time zone before the year 10000, which Python cannot read back.
_LATEST = datetime(9999, 1, 1, tzinfo=UTC)
_DATE = re.compile(r"\d{4}-\d\d-\d\d([T ].+)?")


class Lock(NamedTuple):
    """`hold` is None if a legal hold was never set or removed."""

    mode: str | None = None
    until: datetime | None = None
    hold: bool | None = None

    @classmethod
    def from_columns(cls, row: Mapping[str, Any]) -> Lock:
        until = row.get("lock_until")
        return cls(
            row.get("lock_mode"),
            datetime.fromisoformat(until) if isinstance(until, str) else until,
            True if row.get("lock_hold") else False if row.get("hold_changed_at") else None,
        )

    @classmethod
    def from_headers(cls, headers: Mapping[str, str]) -> Lock:
        if HEADERS.isdisjoint(headers):
            return UNLOCKED
        mode, until, hold = (headers.get(name) for name in (MODE, UNTIL, LEGAL_HOLD))
        if (mode is None) != (until is None):
            raise InvalidArgument(f"Send {MODE} and {UNTIL} together.", argument_name=MODE)
        if mode not in (None, *MODES):
            raise InvalidArgument(f"The mode is {' or '.join(MODES)}.", argument_name=MODE)
        if hold not in (None, *HOLD_STATUS):
            raise InvalidArgument("A legal hold is ON or OFF.", argument_name=LEGAL_HOLD)
        date = None if until is None else parse_date(until)
        if until is not None and date is None:
            raise InvalidArgument("The date must be in ISO 8601 format.", argument_name=UNTIL)
        return cls(mode, date and future_date(date), HOLD_STATUS.get(hold or ""))

    def columns(self) -> dict[str, Any]:
        """Of a new version or upload."""
        columns: dict[str, Any] = {"lock_hold": bool(self.hold)}
        if self.mode is not None:
            columns |= {"lock_mode": self.mode, "lock_until": self.until}
        if self.hold is not None:
            columns["hold_changed_at"] = clock.now()
        return columns

    def headers(self) -> dict[str, str]:
        headers = {}
        if self.mode is not None and self.until is not None:
            headers = {MODE: self.mode, UNTIL: format_date(self.until)}
        if self.hold is not None:
            headers[LEGAL_HOLD] = "ON" if self.hold else "OFF"
        return headers

    @property
    def is_retained(self) -> bool:
        return self.until is not None and self.until > clock.now()


UNLOCKED = Lock()


def parse_date(text: str) -> datetime | None:
    """ISO 8601; UTC unless it has an offset."""
    try:
        date = datetime.fromisoformat(text) if _DATE.fullmatch(text := text.strip()) else None
    except ValueError:
        return None
    return date and (date if date.tzinfo else date.replace(tzinfo=UTC))


def future_date(date: datetime) -> datetime:
    """Validate a retain-until date, and cut it to the milliseconds that responses show.

    Otherwise a client that sends back the date that it has read would be shortening the retention.
    """
    if not clock.now() < date < _LATEST:
        raise InvalidArgument(
            "The retain-until date must be in the future, and before the year 9999.",
            argument_name="retain_until",
        )
    return date.astimezone(UTC).replace(microsecond=date.microsecond // 1000 * 1000)


def format_date(date: datetime) -> str:
    return date.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
