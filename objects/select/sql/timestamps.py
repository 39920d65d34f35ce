"""Timestamps, which keep their offset and the precision that they were written with."""

from __future__ import annotations

import calendar
import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

from objstore_core.base import errors

PARTS = ("year", "month", "day", "hour", "minute", "second")
OFFSET_PARTS = ("timezone_hour", "timezone_minute")
YEAR, MONTH, DAY, MINUTE, SECOND = range(5)

_PRECISIONS = dict(zip(PARTS, (YEAR, MONTH, DAY, MINUTE, MINUTE, SECOND), strict=True))
_SECONDS = {"day": 86400, "hour": 3600, "minute": 60, "second": 1}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_DATE = re.compile(r"(\d{4})(?:T|-(\d\d)(?:T|-(\d\d)T?))", re.ASCII)
_DATE_TIME = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)[T ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d+))?)?(Z|[+-]\d\d:[0-5]\d)?", re.ASCII
)


@dataclass(frozen=True, slots=True, eq=False)
class Timestamp:
    """`moment` has whole seconds, and `fraction` the digits after them.

    A timestamp without an offset counts as UTC.
    """

    moment: datetime
    precision: int = SECOND
    fraction: str = ""
    has_offset: bool = True

    @property
    def key(self) -> tuple[datetime, str]:
        """Equal and ordered as the instants are."""
        return self.moment, self.fraction.rstrip("0")

    @property
    def offset_minutes(self) -> int:
        return (self.moment.utcoffset() or timedelta()) // timedelta(minutes=1)

    def __str__(self) -> str:
        text = self.moment.isoformat()
        if self.precision <= DAY:
            return (text[:4] + "T", text[:7] + "T", text[:10])[self.precision]
        offset = text[19:].replace("+00:00", "Z") if self.has_offset else "-00:00"
        if self.precision == MINUTE:
            return text[:16] + offset
        return text[:19] + (self.fraction and f".{self.fraction}") + offset


def parse(text: str, *, needs_offset: bool = True) -> Timestamp | None:
    """None if the text is not a timestamp."""
    try:
        if match := _DATE.fullmatch(text):
            year, month, day = (int(part or 1) for part in match.groups())
            precision = DAY if match[3] else MONTH if match[2] else YEAR
            return Timestamp(datetime(year, month, day, tzinfo=UTC), precision, has_offset=False)
        match = _DATE_TIME.fullmatch(text)
        if match is None or (needs_offset and not match[8]):
            return None
        year, month, day, hour, minute, second = (int(part or 0) for part in match.groups()[:6])
        offset = match[8] or "-00:00"
        moment = datetime(year, month, day, hour, minute, second, tzinfo=_zone(offset))
    except ValueError:
        return None
    return Timestamp(moment, SECOND if match[6] else MINUTE, match[7] or "", offset != "-00:00")


def _zone(offset: str) -> timezone:
    if offset == "Z":
        return UTC
    distance = timedelta(hours=int(offset[1:3]), minutes=int(offset[4:]))
    return timezone(-distance if offset[0] == "-" else distance)


def from_epoch(ticks: int, digits: int) -> Timestamp:
    """The instant `ticks` units of 10**-digits seconds after 1970, in UTC."""
    seconds, rest = divmod(ticks, 10**digits)
    fraction = f"{rest:0{digits}}" if digits else ""
    return Timestamp(_EPOCH + timedelta(seconds=seconds), SECOND, fraction)


def from_epoch_days(days: int) -> Timestamp:
    return Timestamp(_EPOCH + timedelta(days=days), DAY, has_offset=False)


def add(part: str, quantity: int, timestamp: Timestamp) -> Timestamp:
    """DATE_ADD. A day that the resulting month lacks becomes its last one."""
    moment = timestamp.moment
    try:
        if part in _SECONDS:
            moment += timedelta(seconds=quantity * _SECONDS[part])
        else:
            moment = _add_months(moment, quantity * 12 if part == "year" else quantity)
    except OverflowError, ValueError:
        raise errors.EvaluatorInvalidArguments(
            "The result of DATE_ADD is outside the years 1 to 9999."
        ) from None
    return replace(timestamp, moment=moment, precision=max(timestamp.precision, _PRECISIONS[part]))


def _add_months(moment: datetime, months: int) -> datetime:
    year, month = divmod(moment.year * 12 + moment.month - 1 + months, 12)
    day = min(moment.day, calendar.monthrange(year, month + 1)[1])
    return moment.replace(year=year, month=month + 1, day=day)


def difference(part: str, first: Timestamp, second: Timestamp) -> int:
    """DATE_DIFF: how many whole parts lie between the two."""
    if first.key > second.key:
        return -difference(part, second, first)
    elapsed = second.moment - first.moment
    if Decimal(f"0.{second.fraction}") < Decimal(f"0.{first.fraction}"):
        elapsed -= timedelta(seconds=1)
    if part in _SECONDS:
        return elapsed // timedelta(seconds=_SECONDS[part])
    start, end = first.moment, first.moment + elapsed
    months = (end.year - start.year) * 12 + end.month - start.month
    if (end.day, end.time()) < (start.day, start.time()):
        months -= 1
    return months // 12 if part == "year" else months


def extract(part: str, timestamp: Timestamp) -> int:
    """EXTRACT. Both parts of an offset have its sign."""
    if part in PARTS:
        return int(getattr(timestamp.moment, part))
    offset = timestamp.offset_minutes
    amount = divmod(abs(offset), 60)[OFFSET_PARTS.index(part)]
    return -amount if offset < 0 else amount
