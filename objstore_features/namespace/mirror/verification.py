"""After a move: both cells read every version back, before the former home removes its copy."""

from __future__ import annotations

import asyncio
from typing import Any

from objects import blocking
from objects.store import Store
from objstore_core.base.errors import InvalidBucketState
from objstore_features.namespace.mirror import data, items, receiver
from objstore_features.namespace.mirror.items import Row
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import PendingItem
from objstore_features.namespace.transport import calls

_PAGE_VERSIONS = 200
_PAGE_BYTES = 128 << 20
_AT_ONCE = 8


def verify_page(sender: Sender, position: Row) -> Row | None:
    """Returns the next position, or None at the end. A version that is missing is sent again."""
    ranges, following = _page(sender, position)
    if not ranges:
        return None
    problems = blocking.call(_compare, sender, ranges)
    by_id = {one["id"]: one for one in ranges}
    if damaged := [by_id[id_]["key"] for id_, found in problems.items() if found == "different"]:
        raise InvalidBucketState(
            f"The copy of {damaged[0]!r} in {sender.cell} differs, so this cell keeps its own."
            " Upload the object again, or delete that version, to go on."
        )
    if not problems:
        return following
    sender.add(PendingItem.VERSION, [(id_, by_id[id_]["key"], 0) for id_ in problems])
    while not sender.send_batch():
        pass
    if (failed := sender.pending.exclude(last_error="").first()) is not None:
        raise InvalidBucketState(f"{failed.key!r} cannot be sent again: {failed.last_error}")
    return position


def _page(sender: Sender, position: Row) -> tuple[list[Row], Row]:
    """`offset` is how much of the version after the position has been verified."""
    ranges: list[Row] = []
    room, start = _PAGE_BYTES, position.get("offset", 0)
    for row in items.version_range(sender.mirror.bucket_id, position, None, _PAGE_VERSIONS):
        size = items.stored_size(row)
        stop = min(size, start + room)
        named = {name: row[name] for name in ("id", "key", "is_null")}
        ranges.append(named | {"start": start, "stop": stop})
        room -= stop - start
        if stop < size:
            return ranges, position | {"offset": stop}
        position, start = {"key": row["key"], "rank": row["rank"]}, 0
    return ranges, position


async def _compare(store: Store, sender: Sender, ranges: list[Row]) -> dict[str, Any]:
    target, slots = sender.target, asyncio.Semaphore(_AT_ONCE)

    async def add_digest(one: Row) -> None:
        async with slots:
            found = await data.find(store, target["name"], target["bucket_id"], one)
            one["digest"] = await data.digest(store, found, one["start"], one["stop"])

    await asyncio.gather(*map(add_digest, ranges))
    name = receiver.verify_ranges.__name__
    return dict(
        await calls.acall(
            sender.here, sender.cell, name, timeout_s=None, target=target, ranges=ranges
        )
    )
