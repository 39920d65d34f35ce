"""CAST, and the conversions that operators and functions make. NULL and MISSING pass through."""

from __future__ import annotations

import math
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from objects.select.sql import timestamps
from objects.select.sql.timestamps import Timestamp
from objects.select.sql.values import (
    DECIMALS,
    MAX_INT,
    MIN_INT,
    NUMBERS,
    described,
    is_unknown,
    parse_number,
    to_text,
)
from objstore_core.base import errors

BOOLEANS = {"true": True, "false": False}


def _failed(value: object, target: str, advice: str = "") -> errors.StoreError:
    if value == "":
        advice = " NULLIF(field, '') turns an empty field into NULL."
    return errors.CastFailed(f"Cannot convert {described(value)} to {target}.{advice}")


def to_number(value: Any, target: str = "a number") -> Any:
    if type(value) in NUMBERS or is_unknown(value):
        return value
    if type(value) is str and (number := parse_number(value)) is not None:
        return number
    raise _failed(value, target)


def to_operand(value: Any) -> Any:
    """A number for arithmetic, aggregates and comparisons, where blank text is NULL."""
    if type(value) is str and not value.strip():
        return None
    return to_number(value)


def to_int(value: Any) -> Any:
    if type(value) is str and value.isdigit() and value.isascii() and len(value) < 19:
        return int(value)
    if is_unknown(value):
        return value
    number = value if type(value) is bool else to_number(value, "INT")
    if not MIN_INT - 1 < number < MAX_INT + 1:
        raise errors.IntegerOverflow(f"Cannot convert {described(value)} to INT: out of range.")
    if type(value) is str and number != int(number):
        raise _failed(value, "INT", " Cast it to DECIMAL or FLOAT.")
    return int(number)


def to_float(value: Any) -> Any:
    if type(value) is float or is_unknown(value):
        return value
    # float() alone would also take underscores and the digits of other scripts.
    if type(value) is not str or (value.isascii() and "_" not in value):
        try:
            if math.isfinite(number := float(value)):
                return number
        except ValueError, TypeError, OverflowError:
            pass
    raise _failed(value, "FLOAT")


def to_decimal(value: Any) -> Any:
    if is_unknown(value):
        return value
    number = value if type(value) is bool else to_number(value, "DECIMAL")
    if type(number) is not float:
        return DECIMALS.create_decimal(number)
    if not math.isfinite(number):
        raise _failed(value, "DECIMAL")
    return DECIMALS.create_decimal(Decimal(value.strip() if type(value) is str else repr(number)))


def to_bool(value: Any) -> Any:
    if type(value) is bool or is_unknown(value):
        return value
    if type(value) in NUMBERS:
        return value != 0
    if type(value) is str and (word := value.strip().lower()) in BOOLEANS:
        return BOOLEANS[word]
    raise _failed(value, "BOOL")


def to_string(value: Any) -> Any:
    if type(value) in (list, dict):
        raise _failed(value, "STRING")
    return value if is_unknown(value) else to_text(value)


def to_timestamp(value: Any) -> Any:
    if type(value) is Timestamp or is_unknown(value):
        return value
    if type(value) is str:
        if timestamp := timestamps.parse(value.strip()):
            return timestamp
        if timestamps.parse(value.strip(), needs_offset=False):
            raise _failed(value, "TIMESTAMP", " A time needs an offset; for UTC, append || 'Z'.")
    raise _failed(value, "TIMESTAMP", " Write it as 2024-05-17 or 2024-05-17T09:30:00Z.")


CASTS: dict[str, Callable[[Any], Any]] = {
    **dict.fromkeys(("bool", "boolean"), to_bool),
    **dict.fromkeys(("int", "integer", "bigint", "smallint"), to_int),
    **dict.fromkeys(("float", "double", "double precision", "real"), to_float),
    **dict.fromkeys(("decimal", "numeric", "dec"), to_decimal),
    **dict.fromkeys(("string", "varchar", "char", "character varying"), to_string),
    "timestamp": to_timestamp,
}
