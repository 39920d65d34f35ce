"""Formats the records of a result as CSV or JSON."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

import orjson

from objects.select.request import CsvOutput
from objects.select.sql.timestamps import Timestamp
from objects.select.sql.values import MISSING, to_text
from objstore_core.base import errors

# Takes a record of the result, and returns it without its delimiter.
Formatter = Callable[[Any], bytes]


def csv_formatter(options: CsvOutput, *, has_fields: bool) -> Formatter:
    """With `has_fields`, records are lists of fields. Otherwise they are any JSON values."""
    delimiter, quote, escape = options.field_delimiter, options.quote_character, options.escape
    always = options.quote_fields == "ALWAYS"
    marks = [re.escape(mark) for mark in (options.record_delimiter, quote, "\r", "\n") if mark]
    needs_quotes = re.compile("|".join([re.escape(delimiter), *marks])).search
    has_mark = re.compile("|".join(marks)).search

    def field(value: Any) -> str:
        text = value if type(value) is str else _scalar_text(value)
        if not quote or not (always or needs_quotes(text)):
            return text
        if escape != quote:
            text = text.replace(escape, escape * 2)
        return quote + text.replace(quote, escape + quote) + quote

    def format_fields(values: Sequence[Any]) -> bytes:
        if not always:
            try:
                line = delimiter.join(values)
            except TypeError:
                pass  # not all of them are text
            else:
                if line.count(delimiter) == len(values) - 1 and not has_mark(line):
                    return line.encode()
        return delimiter.join(map(field, values)).encode()

    if has_fields:
        return format_fields
    return lambda record: format_fields(list(_as_object(record).values()))


def _scalar_text(value: Any) -> str:
    if value is None or value is MISSING:
        return ""
    if type(value) in (list, dict):
        raise errors.InvalidDataType(
            "CSV output cannot hold an array or an object. Select scalars, or use JSON output."
        )
    return to_text(value)


def json_formatter(names: Sequence[str] | None) -> Formatter:
    """With `names`, records are lists of fields. Otherwise they are any JSON values.

    A field is called `_N` after its position if it has no name, or that of an earlier field.
    """
    if names is None:
        return lambda record: _dumps(_as_object(record))
    keys: dict[str, None] = {}

    def add_key(name: str | None) -> None:
        if name is None or name in keys:
            name = f"_{len(keys) + 1}"
        while name in keys:
            name += "_"
        keys[name] = None

    def format_fields(values: Sequence[Any]) -> bytes:
        while len(keys) < len(values):
            add_key(None)
        members = zip(keys, values, strict=False)
        return _dumps({key: value for key, value in members if value is not MISSING})

    for name in names:
        add_key(name)
    return format_fields


def _as_object(record: Any) -> dict[str, Any]:
    if type(record) is dict:
        return record
    return {} if record is MISSING else {"_1": record}


def _dumps(record: dict[str, Any]) -> bytes:
    try:
        return orjson.dumps(record, _to_json, orjson.OPT_PASSTHROUGH_DATACLASS)
    except orjson.JSONEncodeError:
        return _dumps_any(record).encode()


def _to_json(value: Any) -> Any:
    if type(value) is Decimal:
        return orjson.Fragment(to_text(value))
    return str(value) if type(value) is Timestamp else None


def _dumps_any(value: Any) -> str:
    """For what orjson refuses: integers beyond 64 bits, and unpaired surrogates."""
    if type(value) is dict:
        members = (f"{json.dumps(key)}:{_dumps_any(inner)}" for key, inner in value.items())
        return "{" + ",".join(members) + "}"
    if type(value) is list:
        return "[" + ",".join(map(_dumps_any, value)) + "]"
    if type(value) is Decimal:
        return to_text(value)
    if type(value) is float and not math.isfinite(value):
        return "null"
    return json.dumps(value, default=_to_json)
