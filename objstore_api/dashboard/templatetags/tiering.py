"""Filters of the tiering pages."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from django import template

register = template.Library()


@register.filter
def level_title(name: str) -> str:
    return name.replace("_", " ").capitalize()


@register.filter
def total_bytes(rows: Iterable[Mapping[str, int]]) -> int:
    """At least 1, as the maximum of a bar."""
    return max(1, sum(row["bytes"] for row in rows))
