"""The parts and extents of very large objects, which look-ups cut short.

An object of 5 TiB has tens of thousands of each; who reads it range by range would have them all
fetched and read for every range.

Here: asking for them once in a while, however many requests want them. Not here: whether the
version is still there and who may read it, which each request's look-up says.

Promise: parts never change. Extents are hints like those of any look-up, at most `KEPT_S` old: who
finds nothing where they point looks again, and all others with him (`forget`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from uuid import UUID

import orjson

from objects.metadata.found import Part, locations_of

KEPT_S = 30.0
# Parts and extents kept, each some 500 bytes. The last object's are kept however many it has.
MOST = 200_000

Texts = tuple[str | None, str | None]


class Lists:
    """All parts and extents of one version."""

    __slots__ = ("durability", "locations", "owner", "parts")

    def __init__(self, parts: str | None, locations: str | None) -> None:
        self.parts: list[Part] | None = orjson.loads(parts) if parts else None
        self.locations = locations_of(locations)
        self.durability: str | None = None  # known once somebody wanted to know it
        self.owner: object = None

    def __len__(self) -> int:
        return len(self.parts or ()) + len(self.locations)


class LongLists:
    """Those of one process. `ask` gives a version's parts and locations, None when it is gone."""

    __slots__ = ("_ask", "_asked", "_kept")

    def __init__(self, ask: Callable[[UUID], Awaitable[Texts | None]]) -> None:
        self._ask = ask
        self._asked: dict[UUID, asyncio.Task[Lists | None]] = {}
        self._kept: dict[UUID, Lists] = {}

    async def of(self, version_id: UUID, owner: object) -> Lists | None:
        """What a version has; None when it was deleted.

        `owner` is its bucket and key: a replica may reuse the id of a deleted version.
        """
        lists = await self._shared(version_id, owner)
        if lists is not None and lists.owner != owner:
            self.forget(version_id)
            return None
        return lists

    async def _shared(self, version_id: UUID, owner: object) -> Lists | None:
        if version_id in self._kept:
            return self._kept[version_id]
        task = self._asked.get(version_id)
        if task is None:
            task = self._asked[version_id] = asyncio.create_task(self._load(version_id, owner))
        return await asyncio.shield(task)

    def forget(self, version_id: UUID) -> None:
        """What was kept of a version turned out to be old."""
        self._kept.pop(version_id, None)
        self._asked.pop(version_id, None)

    async def _load(self, version_id: UUID, owner: object) -> Lists | None:
        this = asyncio.current_task()
        try:
            texts = await self._ask(version_id)
            if texts is None:
                return None
            # In a thread, which lets the loop have its turns meanwhile.
            lists = await asyncio.to_thread(Lists, *texts)
            lists.owner = owner
            if self._asked.get(version_id) is this:
                self._keep(version_id, lists)
            return lists
        finally:
            if self._asked.get(version_id) is this:
                del self._asked[version_id]

    def _keep(self, version_id: UUID, lists: Lists) -> None:
        room = MOST - len(lists)
        for other in list(self._kept):
            if sum(map(len, self._kept.values())) <= room:
                break
            del self._kept[other]
        self._kept[version_id] = lists
        asyncio.get_running_loop().call_later(KEPT_S, self._time_is_up, version_id, lists)

    def _time_is_up(self, version_id: UUID, lists: Lists) -> None:
        if self._kept.get(version_id) is lists:
            del self._kept[version_id]
