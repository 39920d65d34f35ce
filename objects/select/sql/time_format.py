"""The format patterns of TO_STRING."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache, partial

from objects.select.sql.timestamps import Timestamp
from objects.select.sql.values import shown
from objstore_core.base import errors

Field = Callable[[Timestamp], str]

_TOKEN = re.compile(r"'(?:[^']|'')*+'|([A-Za-z])\1*|[^A-Za-z']+|'")
_MONTHS = (
    "January", "February", "March", "April", "May", "June",
    "July", "August", "September", "October", "November", "December",
)  # fmt: skip
_NUMBERED = {"M": "month", "d": "day", "H": "hour", "m": "minute", "s": "second"}
# How many times each letter may be repeated.
_WIDTHS = {
    "y": 4, "M": 5, "d": 2, "a": 1, "h": 2, "H": 2, "m": 2, "s": 2, "S": 9, "n": 1, "X": 5, "x": 5,
}  # fmt: skip


def to_string(timestamp: Timestamp, pattern: str) -> str:
    return "".join([part if isinstance(part, str) else part(timestamp) for part in _parts(pattern)])


@lru_cache(16)
def _parts(pattern: str) -> list[str | Field]:
    return [_part(match[0], match[1]) for match in _TOKEN.finditer(pattern)]


def _part(token: str, letter: str | None) -> str | Field:
    if token == "'":
        raise errors.EvaluatorUnterminatedTimestampFormatPatternToken()
    if token[0] == "'":
        return token[1:-1].replace("''", "'") or "'"
    if letter is None:
        return token
    if len(token) > _WIDTHS.get(letter, 0):
        raise errors.EvaluatorInvalidTimestampFormatPatternSymbol(
            f"{shown(token)} is not a symbol of a timestamp format. Put text in single quotes."
        )
    return partial(_field, letter, len(token))


def _field(letter: str, width: int, timestamp: Timestamp) -> str:
    moment = timestamp.moment
    match letter:
        case "y":
            return f"{moment.year % 100 if width == 2 else moment.year:0{width}}"
        case "M" if width > 2:
            return _MONTHS[moment.month - 1][: {3: 3, 4: None, 5: 1}[width]]
        case "a":
            return "AM" if moment.hour < 12 else "PM"
        case "h":
            return f"{moment.hour % 12 or 12:0{width}}"
        case "S":
            return timestamp.fraction[:width].ljust(width, "0")
        case "n":
            return str(int(timestamp.fraction[:9].ljust(9, "0")))
        case "X" if timestamp.offset_minutes == 0:
            return "Z"
        case "X" | "x":
            return _offset(timestamp.offset_minutes, width)
    return f"{getattr(moment, _NUMBERED[letter]):0{width}}"


def _offset(offset_minutes: int, width: int) -> str:
    hours, minutes = divmod(abs(offset_minutes), 60)
    text = f"{'-' if offset_minutes < 0 else '+'}{hours:02}"
    if width == 1 and not minutes:
        return text
    return f"{text}{':' if width in (3, 5) else ''}{minutes:02}"
