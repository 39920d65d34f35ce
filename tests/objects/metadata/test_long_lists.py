"""Objects of very many extents: fetched once for all who read them."""

from __future__ import annotations

import asyncio
from uuid import UUID

import pytest

from objects.metadata import long_lists
from objects.services.versions import durability
from objects.tiers.stream import StoredRange
from objstore_core.base.errors import InternalError
from objstore_core.base.ranges import ByteRange
from storage_nodes.located import Located
from tests.support.namespace import Namespace

CONTENT = bytes(range(200))  # an extent for each byte
SPLIT = """
WITH whole AS (DELETE FROM extent WHERE version_id = %s RETURNING *)
INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
SELECT version_id, place, segment_id, "offset", record_size, skip + place, 1
FROM whole, generate_series(0, length - 1) AS place
"""


async def long_object(space: Namespace, key: str) -> UUID:
    """An object with more extents than a look-up tells; its version."""
    await space.put(key, CONTENT)
    version = (await space.look(key)).version
    assert version is not None
    await space.sql(SPLIT, version.id)
    return version.id


async def extents(space: Namespace, key: str) -> list[Located]:
    version = (await space.look(key)).version
    assert version is not None
    assert len(version.locations) == len(CONTENT)
    return version.locations


async def test_all_who_read_at_once_and_after_them_share_the_extents(space: Namespace) -> None:
    await long_object(space, "a")

    shared = await asyncio.gather(*(extents(space, "a") for _ in range(5)))

    assert all(one is shared[0] for one in [*shared, await extents(space, "a")])


async def test_ranges_and_durability_are_those_of_the_object(space: Namespace) -> None:
    await space.put("short", CONTENT)
    await long_object(space, "a")

    for start, stop in ((0, 200), (0, 1), (63, 67), (199, 200)):
        assert await space.get("a", part=ByteRange(start, stop)) == CONTENT[start:stop]
    assert durability.of(await space.look("a")) == durability.of(await space.look("short"))


async def test_who_finds_nothing_there_looks_anew_for_all(space: Namespace) -> None:
    await long_object(space, "a")
    before = await extents(space, "a")
    version = (await space.look("a")).version
    assert version is not None

    await space.store.lookups.locations(version)

    assert await extents(space, "a") is not before


async def test_they_are_kept_for_a_while_only(
    space: Namespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(long_lists, "KEPT_S", 0.01)
    await long_object(space, "a")
    before = await extents(space, "a")

    await asyncio.sleep(0.05)

    assert await extents(space, "a") is not before


async def test_when_there_are_too_many_the_oldest_go(
    space: Namespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(long_lists, "MOST", 2 * len(CONTENT))
    kept = {}
    for key in ("a", "b", "c"):
        await long_object(space, key)
        kept[key] = await extents(space, key)

    assert await extents(space, "b") is kept["b"]
    assert await extents(space, "c") is kept["c"]
    assert await extents(space, "a") is not kept["a"]


async def test_what_was_deleted_is_gone_at_once(space: Namespace) -> None:
    await long_object(space, "a")
    await extents(space, "a")

    await space.delete("a")

    assert (await space.look("a")).version is None


async def test_a_list_that_lacks_an_extent_gives_no_shifted_bytes(space: Namespace) -> None:
    version_id = await long_object(space, "a")
    await space.sql("DELETE FROM extent WHERE version_id = %s AND position = 5", version_id)
    found = await space.look("a")
    assert found.version is not None

    with pytest.raises(InternalError, match="incomplete"):
        await StoredRange(space.store, found, 0, 10).read()
    with pytest.raises(InternalError, match="incomplete"):
        await space.store.lookups.locations(found.version)
