"""GET: ranges over extents, and bytes that were moved between look-up and read."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from objects.engine import reading as read
from objects.metadata.found import Found
from objects.segments import Located
from objects.services.versions import durability
from objstore_core.base.errors import NotEnoughShards
from objstore_core.base.names import new_id
from objstore_core.base.ranges import ByteRange
from tests.support.namespace import MiB, Namespace, drained


async def test_a_range_is_cut_out(space: Namespace) -> None:
    await space.put("a", bytes(range(100)))

    assert await space.get("a", part=ByteRange(10, 20)) == bytes(range(10, 20))


async def test_a_small_range_of_a_large_object_is_whole(space: Namespace) -> None:
    await space.put("a", bytes(range(256)) * (3 * MiB // 256))

    reading = await read.open_version(
        space.store, (await space.look("a")).version, ByteRange(255, 257)
    )

    assert reading.whole == b"\xff\0"


async def test_a_large_object_is_a_stream(space: Namespace) -> None:
    content = bytes(range(256)) * (3 * MiB // 256)
    await space.put("a", content)

    reading = await read.open_version(space.store, (await space.look("a")).version, None)

    assert reading.whole is None
    assert await drained(reading) == content


async def move(space: Namespace, key: str) -> Found:
    """Rewrite a key's bytes into another segment, as a gathering job does; the stale findings."""
    found = await space.look(key)
    assert found.version is not None
    content = await read.read_whole(space.store, found.version, 0, found.version.size)
    old = space.segments.close_segment()
    stored = await space.segments.append("ec-6-3", "fast", new_id(), content)
    await space.sql(
        'UPDATE extent SET segment_id = %s, "offset" = %s WHERE version_id = %s',
        stored.segment_id,
        stored.offset,
        found.version.id,
    )
    del space.segments._bytes[old]
    stored.settle()
    return found


async def test_bytes_that_moved_are_looked_for_once_more(space: Namespace) -> None:
    await space.put("a", b"hello")

    stale = await move(space, "a")

    assert (await read.open_version(space.store, stale.version, None)).whole == b"hello"


async def test_bytes_that_are_gone_are_an_error(space: Namespace) -> None:
    await space.put("a", b"hello")
    found = await space.look("a")
    await space.delete("a")
    space.segments._bytes.clear()

    with pytest.raises(NotEnoughShards):
        await read.open_version(space.store, found.version, None)


async def test_a_stream_that_cannot_begin_is_an_error_before_an_answer_does(
    space: Namespace,
) -> None:
    await space.put("a", bytes(3 * MiB))
    found = await space.look("a")
    await space.delete("a")
    space.segments._bytes.clear()

    with pytest.raises(NotEnoughShards):
        await read.open_version(space.store, found.version, None)


def place(
    layout: str = "replicated",
    state: str = "sealed",
    *,
    drives: Sequence[int] = (),
    confirmed: Sequence[int] | None = None,
    amiss: Sequence[int] | None = None,
) -> Located:
    """An extent of 4096 bytes, 8192 bytes into a segment on drives 1 to n."""
    drives = drives or range(1, 4 if layout == "replicated" else 10)
    segment = (new_id(), layout, state, 1, drives, 1 << 20, 131072, "ec-6-3")
    return Located(*segment, 8192, 4096, 0, 4096, confirmed, amiss)


@pytest.mark.parametrize(
    ("found", "claimed"),
    [
        (place(confirmed=[20000, 20000, 20000]), "replicated-3"),
        (place(confirmed=[20000, 20000, 0]), "replicated-2"),
        (place(state="open", confirmed=[0, 0, 0]), "replicated-2"),
        (place(state="open"), "replicated-2"),
        (place(confirmed=[20000, 20000, 20000], amiss=[0, 1]), "replicated-1"),
        (place(confirmed=[20000, 20000, 9000], amiss=[2]), "replicated-2"),
        (place("coded", "stored"), "coded-9"),
        (place("coded", "stored", amiss=[3, 4]), "coded-7"),
        (place("coded", "stored", drives=[1, 2, 3, 4, 5, 6, 7, 8, 0]), "coded-8"),
    ],
)
def test_durability_claims_what_is_recorded(found: Located, claimed: str) -> None:
    assert durability.of_locations([found]) == claimed


def test_durability_is_that_of_the_weakest_segment() -> None:
    strong = place("coded", "stored")
    weak = place(confirmed=[20000, 20000, 20000])

    assert durability.of_locations([strong, weak]) == "replicated-3"
    assert durability.of_locations([strong, place("coded", "stored", amiss=[1])]) == "coded-8"


def test_without_bytes_it_is_the_metadata_s() -> None:
    assert durability.of_locations([]) == "metadata"


async def test_a_look_up_tells_where_the_bytes_are(space: Namespace) -> None:
    await space.put("a", b"hello")

    version = (await space.look("a")).version

    assert version is not None
    [located] = version.locations
    assert (located.layout, located.policy, located.length) == ("replicated", "ec-6-3", 5)
    assert await space.store.segments.read(located, 1, 3) == b"el"
