"""Small bodies are answered from memory for a while; never old ones, never for long."""

from __future__ import annotations

import asyncio
from uuid import UUID

import pytest

from objects.recent import Recent
from objstore_core.base.io.streams import SMALL
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from objstore_core.base.ranges import ByteRange
from tests.support.namespace import Namespace

BODY = bytes(range(100))


@pytest.fixture
def remembering(space: Namespace) -> Namespace:
    space.store.recent = Recent(1 << 20)
    return space


async def test_what_was_just_written_is_read_from_no_segment(remembering: Namespace) -> None:
    await remembering.put("a", BODY)

    assert await remembering.get("a") == BODY
    assert await remembering.get("a", part=ByteRange(10, 20)) == BODY[10:20]
    assert remembering.segments.reads == 0


async def test_what_was_read_once_is_not_read_again(remembering: Namespace) -> None:
    await remembering.put("a", BODY)
    remembering.store.recent = Recent(1 << 20)

    assert [await remembering.get("a") for _ in range(3)] == [BODY] * 3
    assert remembering.segments.reads == 1


async def test_an_overwritten_or_deleted_body_is_not_told(remembering: Namespace) -> None:
    await remembering.put("a", BODY)
    await remembering.put("a", b"newer")
    assert await remembering.get("a") == b"newer"

    await remembering.delete("a")
    assert await remembering.get("a") is None


async def test_a_body_of_some_size_is_left_to_the_drives(remembering: Namespace) -> None:
    await remembering.put("a", bytes(SMALL + 1))

    assert await remembering.get("a") == bytes(SMALL + 1)
    assert remembering.segments.reads == 1


def kept(bodies: Recent, ids: list[UUID]) -> list[bool]:
    return [bodies.body(one) is not None for one in ids]


async def test_there_is_room_for_the_newest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(metrics.cache_size.values, ("bodies",), 0)
    ids, bodies = [new_id() for _ in range(10)], Recent(5000)

    for one in ids:
        bodies.keep(one, bytes(1000))
        assert metrics.cache_size.value(("bodies",)) <= 5000

    # Two fit into each half, and the older half has gone as a whole.
    assert kept(bodies, ids) == [False] * 6 + [True] * 4


async def test_without_room_nothing_is_kept() -> None:
    one, bodies = new_id(), Recent(0)

    bodies.keep(one, b"x")

    assert bodies.body(one) is None


async def test_what_is_read_all_the_time_comes_from_the_drives_now_and_then() -> None:
    one, bodies = new_id(), Recent(1 << 20, ttl_s=0.02)
    bodies.keep(one, b"x")

    for _ in range(1000):
        await asyncio.sleep(0.01)
        if bodies.body(one) is None:
            break

    assert bodies.body(one) is None
    assert metrics.cache_size.value(("bodies",)) == 0


@pytest.mark.parametrize(("max_bytes", "is_cached"), [(256 << 10, True), (255 << 10, False)])
async def test_the_largest_cached_object_is_a_setting(space, max_bytes, is_cached):
    space.store.recent, body = Recent(1 << 20, max_bytes), bytes(256 << 10)
    await space.put("a", body)
    await space.get("a")
    reads = space.segments.reads

    assert await space.get("a") == body
    assert (space.segments.reads == reads) == is_cached
