"""Primitive types, and the JSON form of their default values."""

from __future__ import annotations

import re
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

_TYPE = re.compile(
    r"boolean|int|long|float|double|date|time|timestamp(tz)?(_ns)?|string|uuid|binary|unknown"
    r"|variant|fixed\[\s*\d{1,9}\s*\]|decimal\(\s*([12]?\d|3[0-8])\s*,\s*\d{1,9}\s*\)"
    r"|(geometry|geography)\s*(\([^)]+\))?",
    re.IGNORECASE | re.ASCII,
)
SINCE_VERSION_3 = {"timestamp_ns", "timestamptz_ns", "unknown", "variant", "geometry", "geography"}

_DATE, _TIME = r"\d{4}-\d\d-\d\d", r"\d\d:\d\d(:\d\d(\.\d{1,9})?)?"
_HEX = "[0-9a-fA-F]"
# For each type whose values are text: their syntax, and a function that checks their range.
_TEXTS: dict[str, tuple[str, Any]] = {
    "string": ("(?s).*", str),
    "uuid": (f"{_HEX}{{8}}(-{_HEX}{{4}}){{3}}-{_HEX}{{12}}", str),
    "binary": (f"{_HEX}*", bytes.fromhex),
    "fixed": (f"{_HEX}*", bytes.fromhex),
    "decimal": (r"[+-]?\d*\.?\d{1,99}([eE][+-]?\d{1,9})?", Decimal),
    "date": (_DATE, date.fromisoformat),
    "time": (_TIME, time.fromisoformat),
    "timestamp": (f"{_DATE}T{_TIME}", datetime.fromisoformat),
    "timestamptz": (rf"{_DATE}T{_TIME}(Z|\+00:00)", datetime.fromisoformat),
}
_BITS = {"int": 31, "long": 63}


def family(kind: Any) -> str:
    """The name of a type without its parameters, such as `decimal` or `struct`."""
    if isinstance(kind, dict):
        return str(kind["type"])
    if not _TYPE.fullmatch(kind):
        raise ValueError(f"{kind!r} is not a type")
    return re.split(r"\W", kind, maxsplit=1)[0].lower()


def default_value(kind: Any, value: Any) -> Any:
    """The value as it is stored. An engine cannot load a table whose default it cannot parse."""
    name = family(kind).removesuffix("_ns")
    if name in ("float", "double") and type(value) in (int, float):
        return float(value)
    if name in _BITS:
        is_valid = type(value) is int and -(2 ** _BITS[name]) <= value < 2 ** _BITS[name]
    elif name in _TEXTS:
        is_valid = isinstance(value, str) and _is_valid_text(kind, name, value)
    else:
        is_valid = type(value) is {"boolean": bool, "list": list, "map": dict}.get(name)
    if not (is_valid or (name == "struct" and value == {})):
        shown = kind if isinstance(kind, str) else name
        raise ValueError(f"{value!r} cannot be the default of the type {shown}")
    return value


def _is_valid_text(kind: str, name: str, value: str) -> bool:
    syntax, parse = _TEXTS[name]
    if not re.fullmatch(syntax, value, re.ASCII):
        return False
    parsed, parameters = parse(value), [int(one) for one in re.findall(r"\d+", kind)]
    if name == "decimal":
        _, digits, exponent = parsed.as_tuple()
        return bool(len(digits) <= parameters[0] and -exponent == parameters[1])
    return name != "fixed" or len(parsed) == parameters[0]
