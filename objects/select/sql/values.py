"""The values of the dialect.

They are None (NULL), `MISSING`, bool, int, float, `Decimal`, str, `Timestamp`, list and dict.
Code tests `type(value)`, because a bool is not a number here.
"""

from __future__ import annotations

import decimal
import math
import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from objects.select.sql.timestamps import Timestamp
from objstore_core.base import errors


class Missing:
    """The value of a field that a record does not have."""

    def __repr__(self) -> str:
        return "MISSING"


MISSING = Missing()

Number = int | float | Decimal
# A compiled expression: it takes a record and returns a value.
Evaluator = Callable[[Any], Any]

NUMBERS = frozenset({int, float, Decimal})
MIN_INT, MAX_INT = -(1 << 63), (1 << 63) - 1
DECIMALS = decimal.Context(prec=38, Emin=-(1 << 31), Emax=(1 << 31) - 1)

_NUMBER = re.compile(r"[+-]?(?:[0-9]+(\.[0-9]*)?|(\.[0-9]+))([eE][+-]?[0-9]+)?")
_TYPE_NAMES: dict[type, str] = {
    bool: "BOOL",
    int: "INT",
    float: "FLOAT",
    Decimal: "DECIMAL",
    str: "STRING",
    Timestamp: "TIMESTAMP",
    list: "array",
    dict: "object",
}


def is_unknown(value: object) -> bool:
    return value is None or value is MISSING


def parse_number(text: str) -> Number | None:
    """An INT if it fits, a FLOAT if it has an exponent, or else a DECIMAL; None if no number."""
    if text.isdigit() and text.isascii() and len(text) < 19:
        return int(text)
    text = text.strip()
    match = _NUMBER.fullmatch(text)
    if match is None:
        return None
    if match[3]:
        return value if math.isfinite(value := float(text)) else None
    exact = DECIMALS.create_decimal(text)
    return int(exact) if match.lastindex is None and MIN_INT <= exact <= MAX_INT else exact


def checked_int(value: int) -> int:
    if MIN_INT <= value <= MAX_INT:
        return value
    raise errors.IntegerOverflow()


def to_text(value: Any) -> str:
    """A scalar as CSV output and `CAST(... AS STRING)` write it."""
    kind = type(value)
    if kind is bool:
        return "true" if value else "false"
    if kind is Decimal and -40 < value.adjusted() < 40:
        return format(value, "f")
    return str(value)


def shown(text: str) -> str:
    """A user's text, shortened and quoted for an error message."""
    return repr(text if len(text) <= 60 else text[:60] + "...")


def described(value: object) -> str:
    """A value, for an error message."""
    if type(value) is str:
        return shown(value)
    return f"a value of type {_TYPE_NAMES.get(type(value), 'NULL')}"
