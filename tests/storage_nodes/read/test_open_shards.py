"""Shards held open for reading, from a real node: dropped while in use, mended, removed."""

import asyncio
import random
import threading
from collections.abc import AsyncIterator, Iterator
from uuid import UUID

import pytest

from objstore_core.base import native
from objstore_core.base.config import config, override
from storage_nodes.formats.shard_name import ShardName, first_copy
from storage_nodes.located import Located
from storage_nodes.read import page_cache
from storage_nodes.segments import Segments
from storage_nodes.stores.local import LocalShardStore
from storage_nodes.stores.local_reader import LocalShardReader
from tests.support.nodes import RunningNode, running_node
from tests.support.segments import MemoryDrive, MemoryRows, located

CONTENT = bytes(range(250)) * 20


class Drives:
    """The drives of one node as a fleet."""

    def __init__(self, node: RunningNode) -> None:
        self.cluster = node.key.cluster
        self.stores = {number + 1: node.local(number) for number in range(len(node.paths))}

    def healthy(self) -> list[MemoryDrive]:
        return [MemoryDrive(number, f"zone-{number % 3}") for number in self.stores]

    def store(self, drive_id: int) -> LocalShardStore:
        return self.stores[drive_id]


class Bench:
    """One object in a sealed pack."""

    def __init__(self, node: RunningNode) -> None:
        self.node = node
        self.rows = MemoryRows()
        self.drives = Drives(node)
        self.segments = Segments(self.rows, self.drives, config())

    async def pack(self) -> Located:
        stored = await self.segments.append("ec-6-3", "strict", UUID(int=9), CONTENT)
        stored.settle()
        await self.segments._packs.close()
        return located(self.rows, stored)

    async def noticed(self) -> list[tuple[int, str]]:
        await self.segments.damage.close()
        found = [(index, state) for _, _, index, state in self.rows.noticed_shards]
        self.rows.noticed_shards.clear()
        return found


@pytest.fixture(scope="module")
def node() -> Iterator[RunningNode]:
    with running_node(drives=3) as running:
        yield running


@pytest.fixture
async def bench(node: RunningNode) -> AsyncIterator[Bench]:
    made = Bench(node)
    yield made
    await made.segments.close()
    for store in made.drives.stores.values():
        await store.close()


async def test_a_reader_dropped_while_it_is_in_use_reads_on(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = await bench.pack()
    assert await bench.segments.read(place, 0, len(CONTENT)) == CONTENT
    monkeypatch.setattr(LocalShardReader, "read_into_now", lambda *_: False)  # nothing is cached
    gate = threading.Event()
    for store in bench.drives.stores.values():
        for _ in range(8):
            store.reading.run(gate.wait)
    reading = asyncio.create_task(bench.segments.read(place, 0, len(CONTENT)))
    await asyncio.sleep(0.05)
    bench.segments.shards.expire()
    bench.segments.shards.expire()
    gate.set()

    assert await reading == CONTENT
    assert await bench.noticed() == []


async def test_a_removed_copy_is_told(bench: Bench) -> None:
    place = await bench.pack()
    index = first_copy(place.segment_id, 3)
    path_of(bench, place, index).unlink()

    assert await bench.segments.read(place, 0, len(CONTENT)) == CONTENT
    assert await bench.noticed() == [(index, "missing")]


async def test_a_mended_copy_is_read_anew(bench: Bench) -> None:
    place = await bench.pack()
    index = first_copy(place.segment_id, 3)
    path = path_of(bench, place, index)
    good = path.read_bytes()
    path.write_bytes(good.replace(CONTENT[:250], bytes(250), 1))
    await bench.segments.read(place, 0, len(CONTENT))
    assert await bench.noticed() == [(index, "corrupt")]

    path.with_name("new").write_bytes(good)
    path.with_name("new").rename(path)  # as a repair does
    bench.segments.damage._until.clear()  # and some time later

    assert await bench.segments.read(place, 0, len(CONTENT)) == CONTENT
    assert await bench.noticed() == []


def path_of(bench: Bench, place: Located, index: int):  # type: ignore[no-untyped-def]
    drive = place.drives[index]
    return bench.node.paths[drive - 1] / ShardName(place.segment_id, place.epoch, index).path


@pytest.mark.parametrize("way", ["Python", "C", "C in threads"])
@pytest.mark.parametrize(
    ("policy", "cell_size"), [("rep-2", 4096), ("ec-2-1", 128 << 10), ("ec-2-1", 100 << 10)]
)
async def test_cached_windows_are_right_before_and_after_damage(
    node, monkeypatch, way, policy, cell_size
):
    monkeypatch.setattr(native, "extension", None if way == "Python" else native.extension)
    monkeypatch.setattr(page_cache, "_READ_AHEAD_FROM_CORES", 9999 if way == "C" else 1)
    chance = random.Random(3)
    content = chance.randbytes((4 << 20) + 12_345)
    with override(coding={"cell_size": cell_size}):
        bench = Bench(node)
    writer = await bench.segments.write(policy, "strict")
    await writer.feed(content)
    [place] = [located(bench.rows, one) for one in await writer.finish()]

    async def is_right(start, stop):
        stream, pieces = bench.segments.stream([place], start, stop), []
        while piece := await stream.next():
            pieces.append(bytes(piece))
        return b"".join(pieces) == content[start:stop]

    for _ in range(8):
        assert await is_right(*sorted(chance.sample(range(len(content)), 2)))
    assert await bench.noticed() == []

    index = first_copy(place.segment_id, 2) if policy == "rep-2" else 0
    name = ShardName(place.segment_id, 1, index)
    with (node.paths[place.drives[index] - 1] / name.path).open("r+b") as file:
        file.seek(2 << 20)
        file.write(b"damage")

    assert await is_right(0, len(content))
    await bench.segments.close()
    for store in bench.drives.stores.values():
        await store.close()
