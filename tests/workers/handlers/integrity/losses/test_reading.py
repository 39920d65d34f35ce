"""Which versions can still be read after damage beyond the redundancy."""

import asyncio
from random import Random

import pytest

from objstore_core.base.io import bridge
from storage_nodes.erasure.striping import Striping
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts
from storage_nodes.salvage.content import Content
from tests.support.job_bench import place
from tests.support.lost_data import (
    BLOCK,
    SECTOR,
    fail_reads,
    recorded,
    remove_file,
)
from tests.support.work import Claim, perform
from workers.handlers.integrity.scrub import scrub
from workers.handlers.segments.compact import rewrite_damaged


@pytest.mark.parametrize(
    ("kind", "at"),
    [
        ("rep-1", 0),
        ("rep-1", HEADER_SIZE),  # a record's header
        ("ec-2-2", -72),  # the checksum table
        ("rep-1 compressed", 0),
        ("rep-1 compressed", HEADER_SIZE),  # the frame index
        ("rep-1 compressed", -72),
        ("ec-2-2 compressed", HEADER_SIZE),
        ("raw", 0),
        ("raw", -64),  # the trailer
    ],
)
def test_damage_beside_the_objects_costs_none_and_is_repaired(bench, kind, at):
    (bench.fill_raw if kind == "raw" else bench.fill)(kind)
    bench.spoil(at, 64)
    assert not bench.unreadable()

    bench.maintain()
    perform(scrub, full=True)

    assert recorded() == bench.unreadable() == set()
    assert not layouts.known_damage(bench.row)


@pytest.mark.parametrize(("fault", "count"), [("zeros", 1), ("eio", 1), ("cut", 2), ("gone", 20)])
def test_each_fault_costs_only_the_objects_that_it_hits(bench, monkeypatch, fault, count):
    bench.fill("rep-1")
    [file] = bench.files()
    if fault == "zeros":
        file[2 * SECTOR : 3 * SECTOR] = bytes(SECTOR)
    elif fault == "eio":
        fail_reads(monkeypatch, file, 2 * SECTOR, 3 * SECTOR)
    elif fault == "cut":
        del file[-30_000:]
    else:
        del bench.drives.everything[1].shards[ShardName(bench.row.id, 1, 0)]

    bench.maintain()

    assert len(recorded()) == count
    assert bench.unreadable() == recorded()


def test_blocks_that_repair_filled_with_zeros_cost_no_readable_version(bench):
    bench.fill("ec-4-2", [10_000] * 40)
    row = bench.row
    bench.drives.file(row.drives[2], row.id, row.epoch, 2)[HEADER_SIZE + SECTOR] ^= 1
    for index in (0, 1):
        remove_file(bench, index)
    lost = bench.unreadable()

    bench.maintain()

    assert bench.drives.file(row.drives[0], row.id, row.epoch, 0)
    assert recorded() == bench.unreadable() == lost


def test_only_a_few_reads_salvage_at_once(bench, monkeypatch):
    bench.fill("rep-1", [60_000])
    bench.spoil()
    located, running, counts = place(next(iter(bench.bodies))), set(), []

    async def extent(self, *_):
        running.add(self)
        counts.append(len(running))
        for _ in range(100):
            await asyncio.sleep(0)
        running.remove(self)
        return b"x"

    async def read_all():
        await asyncio.gather(*(bench.segments.reader._salvage(located, 0, 1) for _ in range(12)))

    monkeypatch.setattr(Content, "extent", extent)
    bridge.run(read_all())
    assert max(counts) == 4


@pytest.mark.parametrize("absent", [(), (2, 3)])
def test_uploads_that_were_coded_together_are_lost_one_by_one(bench, absent):
    bench.fill_together(300_000)
    neighbour, hit = list(bench.bodies)[:2]
    row, at = bench.row, place(hit).content_offset
    assert (at + 100) // BLOCK == (place(neighbour).content_offset + 299_999) // BLOCK
    [(index, offset, _)] = Striping(row.size, 2, row.cell_size).pieces(at + 100, at + 101)
    for shard in (index, 2, 3):
        file = bench.drives.file(row.drives[shard], row.id, row.epoch, shard)
        file[HEADER_SIZE + offset : HEADER_SIZE + offset + 64] = Random(shard).randbytes(64)
    for shard in absent:
        remove_file(bench, shard)

    assert bench.unreadable() == {hit}
    bench.maintain()
    assert recorded() == {hit}
    assert rewrite_damaged(bench.row, "ec-2-2", bench.drives, Claim())
    assert recorded() == bench.unreadable() == {hit}
