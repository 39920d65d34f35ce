"""An open pack is sealed as soon as a new one would span more zones, nodes or drives."""

from dataclasses import replace
from uuid import UUID

import pytest

from objstore_core.base.config import config
from objstore_core.base.errors import NodeUnreachable
from storage_nodes.cluster.fleet import Avoided
from storage_nodes.write.packs import PLACEMENT_RETRY_S, Packs
from tests.support.segments import HandTimer, MemoryBench, until

JOINING = {4, 5, 6}


@pytest.fixture
async def bench(time):
    """Two hosts of three drives, of which only the first is there yet."""
    made = MemoryBench(6)
    made.fleet.drives = [
        replace(drive, zone="rack", host=f"host-{drive.id in JOINING}")
        for drive in made.fleet.drives
    ]
    made.fleet.lost.update(JOINING)
    made.packs = Packs(
        made.rows,
        made.fleet,
        config().packing,
        segment_size=1 << 20,
        avoided=Avoided(),
        later=HandTimer(),
    )
    yield made
    await made.packs.close()


async def append(bench):
    bench.packs.seal_due()
    stored = await bench.packs.append("ec-6-3", "fast", UUID(int=9), b"x")
    stored.settle()
    return bench.row(stored)


async def test_writes_after_a_join_go_to_a_pack_on_both_hosts(bench):
    first = await append(bench)
    assert await append(bench) is first

    bench.fleet.lost.clear()
    second = await append(bench)

    assert JOINING & set(second.drives)
    await until(lambda: first.state == "sealed")
    assert await append(bench) is second


async def test_a_pack_is_kept_when_fewer_drives_are_left(bench):
    first = await append(bench)
    bench.fleet.drives = bench.fleet.drives[1:]

    assert await append(bench) is first


async def test_a_host_that_this_gateway_cannot_reach_is_tried_at_intervals(bench, time):
    bench.fleet.lost.clear()
    for drive in JOINING:
        bench.fleet.stores[drive].failing = NodeUnreachable()
    first = await append(bench)
    assert await append(bench) is first

    for drive in JOINING:
        bench.fleet.stores[drive].failing = None
    time.advance(PLACEMENT_RETRY_S)
    second = await append(bench)

    assert second is not first
    assert JOINING & set(second.drives)


async def test_a_pack_that_was_opened_without_one_of_its_copies_is_replaced(bench, time):
    bench.fleet.stores[3].failing = NodeUnreachable()
    first = await append(bench)
    assert await append(bench) is first

    bench.fleet.stores[3].failing = None
    time.advance(PLACEMENT_RETRY_S)

    assert await append(bench) is not first
