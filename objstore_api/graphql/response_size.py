"""Bounds a response before it is rendered.

The cost counts values, not their sizes. A long alias or a large document is held in memory once,
but the JSON repeats it for every use.
"""

from __future__ import annotations

from typing import Any

import orjson


def exceeds(document: Any, limit_bytes: int) -> bool:
    """Whether the document's JSON is larger than the limit. Counting stops there."""
    size_bytes, unvisited = 0, [document]
    while unvisited and size_bytes <= limit_bytes:
        value = unvisited.pop()
        if isinstance(value, dict):
            size_bytes += 1
            unvisited += [*value, *value.values()]
        elif isinstance(value, list | tuple):
            size_bytes += 1
            unvisited += value
        else:
            size_bytes += len(orjson.dumps(value) if isinstance(value, str) else str(value))
        size_bytes += 1
    return size_bytes > limit_bytes
