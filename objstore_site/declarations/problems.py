"""Turns the errors of serializers and services into messages that name a line."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from rest_framework.exceptions import ValidationError

from objstore_core.base.errors import StoreError
from objstore_site.declarations.source import InvalidFile, Location, Source

Refusal = ValidationError | StoreError
_MAX_SHOWN = 20


def invalid_file(source: Source, errors: Mapping[Location, Refusal]) -> InvalidFile:
    """One exception for all the errors."""
    lines = [
        source.describe(*problem)
        for location, error in errors.items()
        for problem in _flatten(location, _detail(error))
    ]
    if len(lines) > _MAX_SHOWN:
        lines[_MAX_SHOWN:] = [f"... and {len(lines) - _MAX_SHOWN} more."]
    return InvalidFile("\n".join(lines))


def _detail(error: Refusal) -> Any:
    if isinstance(error, ValidationError):
        return error.detail
    field = error.details.get("Field")
    return {field: error.message} if field else error.message


def _flatten(location: Location, detail: Any) -> Iterator[tuple[Location, str]]:
    if isinstance(detail, dict):
        for name, inner in detail.items():
            yield from _flatten(
                location if name == "non_field_errors" else (*location, name), inner
            )
    elif isinstance(detail, list):
        for inner in detail:
            yield from _flatten(location, inner)
    else:
        yield location, str(detail)
