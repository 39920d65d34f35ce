"""Comparing lists of grantees in conditions, which may be written with or without quotes."""

from __future__ import annotations

CONDITION_KEY_PREFIX = "s3:x-amz-grant-"


def normalize(text: str) -> str:
    """A list such as `id="1f0e",id="77aa"` in the form `id=1f0e, id=77aa`."""
    return ", ".join(item.strip() for item in text.replace('"', "").split(","))
