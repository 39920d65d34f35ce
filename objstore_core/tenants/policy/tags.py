"""Tags as condition keys, whose names ignore case."""

from __future__ import annotations

from collections.abc import Mapping


def tag_values(tags: Mapping[str, str], name: str) -> list[str]:
    """The values of all tags that are called `name` in any case. `name` is in lower case."""
    return [value for key, value in tags.items() if key.lower() == name]


def tag_keys(prefix: str, tags: Mapping[str, str]) -> dict[str, list[str]]:
    """The condition keys of all tags under a normalized prefix, such as `aws:principaltag`."""
    keys: dict[str, list[str]] = {}
    for name, value in tags.items():
        keys.setdefault(f"{prefix}/{name.lower()}", []).append(value)
    return keys
