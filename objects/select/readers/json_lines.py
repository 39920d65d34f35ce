"""Reads JSON Lines. Numbers with a fraction are decimals, and so keep their digits."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from typing import Any, NoReturn

from objects.select.limits import MAX_DEPTH
from objects.select.readers import text
from objects.select.sql import paths
from objects.select.sql.syntax import Step
from objstore_core.base import errors


def _refuse_constant(word: str) -> NoReturn:
    raise ValueError(f"{word} is not a JSON number")


_DECODER = json.JSONDecoder(parse_float=Decimal, parse_constant=_refuse_constant)


def read(chunks: Iterable[bytes], path: Sequence[Step]) -> Iterator[Any]:
    """The values at `path` in each line."""
    for first_number, _, lines in text.line_batches(chunks, "\n"):
        for number, line in enumerate(lines, first_number):
            position, line = 0, line.strip()
            while position < len(line):
                value, position = _decode(line, position, number)
                if path:
                    yield from paths.expand(value, path)
                else:
                    yield value
                while position < len(line) and line[position] in " \t\r":
                    position += 1


def _decode(line: str, start: int, number: int) -> tuple[Any, int]:
    try:
        value, stop = _DECODER.raw_decode(line, start)
    except RecursionError:
        raise _too_deep(number) from None
    except json.JSONDecodeError as error:
        raise errors.JSONParsingError(
            f"Invalid JSON on line {number}, column {error.colno}: {error.msg}."
            " Values that span lines need the JSON type DOCUMENT."
        ) from None
    except ValueError, ArithmeticError:
        raise errors.JSONParsingError(f"Line {number} has a number that is not valid.") from None
    may_be_deep = line.count("[", start, stop) + line.count("{", start, stop) > MAX_DEPTH
    if may_be_deep and _is_too_deep(value):
        raise _too_deep(number)
    return value, stop


def _is_too_deep(value: Any) -> bool:
    level = [value]
    for _ in range(MAX_DEPTH):
        level = [
            inner
            for outer in level
            if type(outer) in (list, dict)
            for inner in (outer if type(outer) is list else outer.values())
        ]
    return any(type(inner) in (list, dict) for inner in level)


def _too_deep(number: int) -> errors.StoreError:
    return errors.JSONParsingError(f"Line {number} is nested deeper than {MAX_DEPTH} levels.")
