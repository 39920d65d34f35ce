"""Brings Patroni's cluster-wide configuration up to date, which it reads only at bootstrap."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

# The coordinator sets these by the number of members.
_NOT_DEFAULTS = ("synchronous_mode", "synchronous_mode_strict", "check_timeline")


def changes(
    current: Mapping[str, Any], applied: Mapping[str, Any], wanted: Mapping[str, Any]
) -> dict[str, Any]:
    """The patch that gives `current` the `wanted` defaults, where it still has those `applied`.

    A value that an operator has changed stays. `max_connections` only grows, because each primary
    derives it from its own size.
    """
    patch: dict[str, Any] = {}
    for name, value in wanted.items():
        if name in _NOT_DEFAULTS:
            continue
        now = current.get(name)
        if isinstance(value, dict):
            if inner := changes(now or {}, applied.get(name) or {}, value):
                patch[name] = inner
        elif now is None:
            patch[name] = value
        elif name == "max_connections":
            if str(now).isdigit() and value > max(int(now), applied.get(name, 0)):
                patch[name] = value
        elif name in applied and str(now) == str(applied[name]) != str(value):
            patch[name] = value
    return patch
