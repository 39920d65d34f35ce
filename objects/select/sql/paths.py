"""Follows paths such as `.items[0].name` and `.items[*]` through nested values."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from objects.select.sql.syntax import Name, Step, Wildcard
from objects.select.sql.values import MISSING, shown
from objstore_core.base import errors


def choose_key(name: Name, candidates: Sequence[str]) -> str | None:
    """The key that a name means, among those that differ from it at most in case."""
    if not candidates:
        return None
    if not name.is_quoted:
        if len(candidates) > 1:
            raise errors.AmbiguousFieldName(
                f"{shown(name.text)} at {name.position} matches both {shown(candidates[0])} and"
                f" {shown(candidates[1])}. Double quotes make a name case-sensitive."
            )
        return candidates[0]
    if name.text not in candidates:
        raise errors.MissingHeaderName(
            f"{shown(name.text)} at {name.position} is quoted, and so does not match"
            f" {shown(candidates[0])}."
        )
    return name.text


def child(value: Any, step: Name | int) -> Any:
    """A member of an object or an element of an array; MISSING if there is none."""
    if isinstance(step, int):
        return value[step] if type(value) is list and step < len(value) else MISSING
    if type(value) is not dict:
        return MISSING
    if step.is_quoted and step.text in value:
        return value[step.text]
    lowered = step.text.lower()
    key = choose_key(step, [key for key in value if key.lower() == lowered])
    return MISSING if key is None else value[key]


def expand(value: Any, path: Sequence[Step]) -> Iterator[Any]:
    """Every value at the end of a path. A branch that matches nothing gives one MISSING."""
    for index, step in enumerate(path):
        if not isinstance(step, Wildcard):
            value = child(value, step)
            continue
        if not value or type(value) is not (list if step is Wildcard.ELEMENTS else dict):
            yield MISSING
            return
        rest = path[index + 1 :]
        for inner in value.values() if isinstance(value, dict) else value:
            yield from expand(inner, rest)
        return
    yield value
