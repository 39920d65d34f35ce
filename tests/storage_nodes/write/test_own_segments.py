"""Beginning segments of large bodies: their rows, drives and leases."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from objstore_core.base import clock
from objstore_core.base.errors import NodeUnreachable, NotEnoughDrives, StoreError
from storage_nodes.formats.pack_format import parse_record, record_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.write.own_segments import FORGOTTEN_S
from storage_nodes.write.segment_writer import SegmentWriter
from tests.support.clock import FakeClock
from tests.support.large_bodies import BODY, FAILURE, STRIPE, BodyBench
from tests.support.segments import until


@pytest.fixture
async def bench() -> AsyncIterator[BodyBench]:
    made = BodyBench()
    yield made
    made.close()


async def test_only_data_shards_stay_in_memory(bench: BodyBench) -> None:
    (stored,) = await bench.write(BODY[:STRIPE])

    stores = [bench.fleet.stores[drive] for drive in bench.row(stored).drives]
    assert [bool(store.uncached) for store in stores] == [False] * 4 + [True] * 2


async def test_the_row_is_there_before_the_first_byte(bench: BodyBench) -> None:
    bench.fleet.hold()
    writer = bench.writer()
    feeding = asyncio.create_task(writer.feed(b"x"))

    await until(lambda: len(bench.rows.rows) == 1)

    assert [row.state for row in bench.rows.rows.values()] == ["writing"]
    assert not any(store.shards for store in bench.fleet.stores.values())
    feeding.cancel()
    await asyncio.wait([feeding])


async def test_a_drive_that_cannot_even_create_is_replaced(bench: BodyBench) -> None:
    for drive in (1, 2):
        bench.fleet.stores[drive].failing = FAILURE

    stored = (await bench.write(BODY[:1000]))[0]

    drives = bench.row(stored).drives
    assert not {0, 1, 2} & set(drives)
    assert len(set(drives)) == 6


async def test_a_drive_without_room_for_its_whole_shard_is_passed_over(bench: BodyBench) -> None:
    (first,) = await bench.write(BODY[:1_000_000])
    needed = len(bench.file(first, 0))
    for drive, store in bench.fleet.stores.items():
        used = sum(map(len, store.shards.values()))
        store.size_bytes = used + needed - (drive <= 3)

    (stored,) = await bench.write(BODY[:1_000_000])

    assert sorted(bench.row(stored).drives) == [4, 5, 6, 7, 8, 9]


async def test_with_too_few_drives_the_body_is_staged_as_copies() -> None:
    bench = BodyBench(drives=4)

    stored = await bench.write(BODY[:3_000_000])

    record = stored[0]
    row = bench.row(record)
    assert (row.layout, row.policy, len(row.drives)) == ("replicated", "ec-4-2", 3)
    for index in range(3):
        space = bench.file(record, index)[HEADER_SIZE:]
        content = parse_record(space[: record_length(record.length)], record.segment_id, 0)
        assert bytes(content) == BODY[: record.length]
    assert sum(each.length for each in stored) == 3_000_000


async def test_after_a_host_has_failed_the_next_body_is_staged_as_copies() -> None:
    bench = BodyBench(drives=6)
    for drive in (1, 2):
        bench.fleet.stores[drive].failing = NodeUnreachable(why="refused")
    with pytest.raises(StoreError):
        await bench.write(BODY[:1000])

    (stored,) = await bench.write(BODY[:1000])

    row = bench.row(stored)
    assert row.layout == "replicated"
    assert not {0, 1, 2} & set(row.drives)


async def test_a_replicated_policy_is_written_as_its_copies() -> None:
    bench = BodyBench()

    stored = (await bench.write(BODY[:1000], policy="rep-4-3-2"))[0]

    assert (bench.row(stored).layout, len(bench.row(stored).drives)) == ("replicated", 4)
    assert stored.record_size == 1000


async def test_one_drive_is_not_enough_for_a_large_body() -> None:
    with pytest.raises(NotEnoughDrives):
        await BodyBench(drives=1).write(BODY[:1000])


async def test_leases_are_renewed_until_the_commit_is_settled(bench: BodyBench) -> None:
    stored = (await bench.write(BODY[:1000]))[0]
    await bench.own.renew()
    assert bench.rows.renewals == 1

    stored.settle()
    await bench.own.renew()

    assert bench.rows.renewals == 1


async def test_the_first_segments_of_a_body_that_takes_hours_are_kept_until_its_end(
    bench: BodyBench,
) -> None:
    with clock.use(FakeClock()) as fake:
        assert isinstance(fake, FakeClock)
        writer = bench.writer()
        await writer.feed(BODY[: 7 << 20])
        await until(lambda: next(iter(bench.rows.rows.values())).size > 0)
        fake.advance(2 * FORGOTTEN_S)
        await bench.own.renew()
        await writer.feed(BODY[7 << 20 :])
        stored = await writer.finish()
        before = bench.rows.renewals

        await bench.own.renew()
        assert bench.rows.renewals == before + len(stored)

        fake.advance(FORGOTTEN_S + 1)
        await bench.own.renew()
        assert bench.rows.renewals == before + len(stored)


async def test_a_body_that_is_not_to_be_coded_inline_is_staged(bench: BodyBench) -> None:
    writer = SegmentWriter(bench.own, "ec-4-2", "fast", is_coded=False)
    await writer.feed(BODY[:1000])

    stored = (await writer.finish())[0]

    assert (bench.row(stored).layout, bench.row(stored).policy) == ("replicated", "ec-4-2")


async def test_a_paused_writer_keeps_its_lease_and_goes_on_in_a_new_segment(bench):
    writer = bench.writer(size=300_000)
    await writer.feed(BODY[:100_001])
    await writer.pause()
    await bench.own.renew()
    assert (bench.rows.renewals, len(writer._filling), len(writer._spare)) == (1, 0, 0)

    await writer.feed(BODY[100_001:300_000])
    first, second = await writer.finish()

    assert (first.length, second.length) == (100_001, 199_999)
    assert bench.payload(second, 0).startswith(BODY[100_001:101_000])
