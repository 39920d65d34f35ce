"""Shards held open for reading, from a real node: dropped while in use, mended, removed."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from uuid import UUID

import pytest

from objstore_core.base.config import config
from storage_nodes.formats.shard_name import ShardName, first_copy
from storage_nodes.located import Located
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
