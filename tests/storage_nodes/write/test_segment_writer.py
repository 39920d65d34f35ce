"""Large bodies: coded as they come, quorums, drives that fail."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from weakref import ref

import pytest

from objstore_core.base.errors import QuorumNotMet, SegmentClosed
from storage_nodes.erasure.coding import PyeclibCoder
from storage_nodes.erasure.striping import Striping
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.located import Stored
from storage_nodes.write.segment_writer import SegmentWriter
from tests.support.large_bodies import BODY, CELL, FAILURE, SETTINGS, STRIPE, BodyBench
from tests.support.segments import until


@pytest.fixture
async def bench() -> AsyncIterator[BodyBench]:
    made = BodyBench()
    yield made
    made.close()


def joined(bench: BodyBench, stored: Stored) -> bytes:
    """The segment's bytes put together from its data shards."""
    striping = Striping(stored.length, 4, CELL)
    payloads = [bench.payload(stored, index) for index in range(4)]
    return b"".join(
        payloads[index][offset : offset + length]
        for index, offset, length in striping.pieces(0, stored.length)
    )


@pytest.mark.parametrize("size", [1, 4095, STRIPE, STRIPE + 1, 2 << 20, (2 << 20) + 5, 9 << 20])
async def test_the_data_shards_hold_the_body(bench: BodyBench, size: int) -> None:
    stored = await bench.write(BODY[:size])

    assert b"".join(joined(bench, each) for each in stored) == BODY[:size]


async def test_a_body_is_cut_into_segments_in_order(bench: BodyBench) -> None:
    stored = await bench.write(BODY)

    assert [each.length for each in stored] == [6 << 20, 3 << 20]
    assert all(
        (each.offset, each.record_size, each.kind, each.epoch) == (0, None, "writing", 1)
        for each in stored
    )


@pytest.mark.parametrize("piece", [1000, 300_000, 9 << 20])
async def test_it_does_not_matter_how_the_body_comes(bench: BodyBench, piece: int) -> None:
    stored = await bench.write(BODY[:2_500_000], piece=piece)

    assert b"".join(joined(bench, each) for each in stored) == BODY[:2_500_000]


async def test_parity_is_what_the_reference_computes(bench: BodyBench) -> None:
    """Cell by cell, the shorter cells of the last stripe included."""
    stored = (await bench.write(BODY[: STRIPE + 10_000]))[0]
    shards = [bench.payload(stored, index) for index in range(6)]
    code = PyeclibCoder(4, 2)

    for start, stop in ((0, CELL), (CELL, CELL + 4096)):
        cells = [shard[start:stop] for shard in shards]
        parity = [bytearray(stop - start) for _ in range(2)]
        code.encode(cells[:4], parity)
        assert parity == cells[4:]


async def test_a_long_body_keeps_the_parity_of_its_last_segments_only(
    bench: BodyBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Memory does not grow with its length."""

    class Memory(bytearray):
        pass

    made: list[ref[Memory]] = []

    def parity(size: int) -> memoryview:
        memory = Memory(size)
        made.append(ref(memory))
        return memoryview(memory)

    monkeypatch.setattr("storage_nodes.write.coded_sink.page_aligned", parity)
    writer = bench.writer()
    for _ in range(4):
        await writer.feed(BODY)

    assert len(made) >= 6
    assert sum(memory() is not None for memory in made) <= 2
    await writer.abandon()


async def test_nothing_has_a_name_until_it_is_whole(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY[: 3 << 20])

    assert not any(store.shards for store in bench.fleet.stores.values())
    await writer.abandon()
    assert not any(store.shards for store in bench.fleet.stores.values())


async def test_an_abandoned_body_leaves_only_dead_segments(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY)
    await writer.abandon()

    assert {row.state for row in bench.rows.rows.values()} == {"dead"}


async def test_a_finished_body_may_still_be_abandoned(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY[:1000])
    await writer.finish()
    await writer.abandon()

    assert {row.state for row in bench.rows.rows.values()} == {"dead"}


async def test_a_drive_that_fails_in_the_middle_is_left_to_a_repair(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY[: 2 << 20])
    segment_id, row = next(iter(bench.rows.rows.items()))
    bench.fleet.stores[row.drives[1]].failing = FAILURE
    await writer.feed(BODY[2 << 20 : 4 << 20])

    stored = (await writer.finish())[0]

    assert stored.segment_id == segment_id
    assert row.drives[1] == 0
    assert stored.copies == 5


async def test_a_drive_that_fails_at_the_end_is_left_to_a_repair(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY[:1000])
    row = next(iter(bench.rows.rows.values()))
    bench.fleet.stores[row.drives[5]].failing = FAILURE

    await writer.finish()

    assert row.drives.count(0) == 1
    assert row.drives[5] == 0


async def test_a_drive_that_does_not_answer_is_not_waited_for() -> None:
    bench = BodyBench(grace_s=0.2)
    writer = bench.writer()
    await writer.feed(BODY[:1000])
    row = next(iter(bench.rows.rows.values()))
    slow = bench.fleet.stores[row.drives[2]]
    slow.gate.clear()

    stored = (await writer.finish())[0]

    assert row.drives[2] == 0
    assert stored.copies == 5
    slow.gate.set()


async def test_too_few_durable_shards_are_an_error(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY[:1000])
    row = next(iter(bench.rows.rows.values()))
    for index in (0, 3):
        bench.fleet.stores[row.drives[index]].failing = FAILURE

    with pytest.raises(QuorumNotMet):
        await writer.finish()
    await writer.abandon()
    assert row.state == "dead"


async def test_a_segment_that_was_taken_away_cannot_be_finished(bench: BodyBench) -> None:
    writer = bench.writer()
    await writer.feed(BODY[:1000])
    next(iter(bench.rows.rows.values())).state = "dead"

    with pytest.raises(SegmentClosed):
        await writer.finish()


async def test_a_staged_body_holds_nothing_before_its_header_is_written() -> None:
    bench = BodyBench(drives=4, settings=replace(SETTINGS, segment_size=64 << 20))
    writer = bench.writer()
    await writer.feed(BODY[: 3 << 20])
    row = next(iter(bench.rows.rows.items()))
    await until(lambda: len(bench.fleet.stores[row[1].drives[0]].shards) > 0)

    content = bench.fleet.stores[row[1].drives[0]].shards[ShardName(row[0], 1, 0)]

    assert not any(content[HEADER_SIZE : HEADER_SIZE + 64])
    await writer.abandon()


async def test_an_empty_body_needs_no_segment(bench: BodyBench) -> None:
    assert await bench.write(b"") == []
    assert bench.rows.rows == {}


async def test_what_a_stream_holds_does_not_grow_with_the_body(bench: BodyBench) -> None:
    """Two units, whatever comes: a slow drive holds the sender up instead."""
    writer = bench.writer()
    await writer.feed(BODY[:1])
    bench.fleet.hold()
    feeding = asyncio.create_task(_feed_all(writer))

    await until(lambda: sum(store.writes for store in bench.fleet.stores.values()) == 6)
    for _ in range(100):
        await asyncio.sleep(0)

    assert not feeding.done()
    assert sum(store.writes for store in bench.fleet.stores.values()) == 6
    feeding.cancel()
    await asyncio.wait([feeding])
    bench.fleet.release()


async def _feed_all(writer: SegmentWriter) -> None:
    for start in range(0, len(BODY), 300_000):
        await writer.feed(BODY[start : start + 300_000])
