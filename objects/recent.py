"""Small bodies that were written or read a moment ago, in memory.

Here: which bodies are kept, and for how long. Not here: whether a version is still there and who
may read it, which each request's look-up has said before anybody asks here.

Promise: what is kept is never old, as a version's bytes never change and its id is never used
again. After its lifetime it comes from the drives again, so that damage of what is read all the
time is met by then.
"""

from __future__ import annotations

import asyncio
from uuid import UUID

from objstore_core.base.io.streams import SMALL
from objstore_core.base.observability import metrics

# What a body of no length takes: its object, its number and their place in a dictionary.
_EACH_BYTES = 200
_KIND = ("bodies",)


class Recent:
    """Up to `room` bytes of bodies; in two halves, of which the older one goes as a whole."""

    __slots__ = (
        "_before",
        "_before_bytes",
        "_bytes",
        "_half",
        "_now",
        "_timer",
        "_turn_s",
        "max_bytes",
    )

    def __init__(self, room: int, max_bytes: int = SMALL, ttl_s: float = 30.0) -> None:
        self.max_bytes = max_bytes
        self._turn_s = ttl_s / 2
        self._half = room // 2
        # By the version id's number: Python hashes a UUID by calling back.
        self._now: dict[int, bytes] = {}
        self._before: dict[int, bytes] = {}
        self._bytes = self._before_bytes = 0
        self._timer: asyncio.TimerHandle | None = None

    def body(self, version_id: UUID) -> bytes | None:
        """All bytes of a version, if they are at hand."""
        number = version_id.int
        found = self._now.get(number) or self._before.get(number)  # none of them is empty
        (metrics.cache_misses if found is None else metrics.cache_hits).add(_KIND)
        return found

    def keep(self, version_id: UUID, body: bytes) -> None:
        """Remember a version's bytes, unless there are many or none."""
        size = len(body) + _EACH_BYTES
        if not 0 < len(body) <= self.max_bytes or size > self._half or version_id.int in self._now:
            return
        if self._bytes + size > self._half:
            self._turn()
        self._now[version_id.int] = body
        self._bytes += size
        metrics.cache_size.set(self._bytes + self._before_bytes, _KIND)
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(self._turn_s, self._time_is_up)

    def _time_is_up(self) -> None:
        self._turn()
        self._timer = None
        if self._before:
            self._timer = asyncio.get_running_loop().call_later(self._turn_s, self._time_is_up)

    def _turn(self) -> None:
        self._before, self._now = self._now, {}
        self._before_bytes, self._bytes = self._bytes, 0
        metrics.cache_size.set(self._before_bytes, _KIND)
