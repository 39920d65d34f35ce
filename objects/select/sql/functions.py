"""The scalar functions that give NULL for an unknown argument, and the types of their arguments."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from objects.select.limits import MAX_RECORD_BYTES
from objects.select.sql import casts, time_format, timestamps
from objects.select.sql.values import described, is_unknown
from objstore_core.base import errors

Conversion = Callable[[Any], Any]


class Function(NamedTuple):
    """`parts` are the words that it takes before its other arguments, such as `year`."""

    apply: Callable[..., Any]
    parameters: tuple[Conversion, ...]
    optional: int = 0
    parts: tuple[str, ...] = ()


def text(value: Any) -> Any:
    if type(value) is str or is_unknown(value):
        return value
    raise errors.IncorrectSqlFunctionArgumentType(f"Expected a string, got {described(value)}.")


def _whole_number(value: Any) -> Any:
    number = casts.to_operand(value)
    whole = casts.to_int(number)
    if whole != number:
        raise errors.IncorrectSqlFunctionArgumentType(f"Expected a whole number, got {number}.")
    return whole


def _substring(value: str, start: int, length: int | None = None) -> str:
    if length is None:
        return value[max(start - 1, 0) :]
    if length < 0:
        raise errors.EvaluatorInvalidArguments("The length of a SUBSTRING cannot be negative.")
    return value[max(start - 1, 0) : max(start - 1 + length, 0)]


def concatenate(*parts: str) -> str:
    if sum(map(len, parts)) > MAX_RECORD_BYTES:
        raise errors.OverMaxRecordSize("The result of || is longer than 1 MiB.")
    return "".join(parts)


TRIMS: dict[str, Callable[..., str]] = {
    "BOTH": str.strip,
    "LEADING": str.lstrip,
    "TRAILING": str.rstrip,
}

_TIME = casts.to_timestamp
FUNCTIONS = {
    "char_length": Function(len, (text,)),
    "character_length": Function(len, (text,)),
    "lower": Function(str.lower, (text,)),
    "upper": Function(str.upper, (text,)),
    "substring": Function(_substring, (text, _whole_number, _whole_number), optional=1),
    "date_add": Function(timestamps.add, (_whole_number, _TIME), parts=timestamps.PARTS),
    "date_diff": Function(timestamps.difference, (_TIME, _TIME), parts=timestamps.PARTS),
    "extract": Function(
        timestamps.extract, (_TIME,), parts=timestamps.PARTS + timestamps.OFFSET_PARTS
    ),
    "to_string": Function(time_format.to_string, (_TIME, text)),
    "to_timestamp": Function(_TIME, (_TIME,)),
}
