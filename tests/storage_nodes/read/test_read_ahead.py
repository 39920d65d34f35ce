"""Which runs a stream asks its drives for, and when it waits for them."""

import asyncio
from dataclasses import replace

import pytest

from objstore_core.base.errors import OperationNotImplemented
from storage_nodes.formats.pack_format import record_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.read import read_ahead
from storage_nodes.read.damage import SLOW_S
from storage_nodes.read.read_ahead import ReadAhead, StreamRuns
from tests.support.read_bench import LARGE, MEDIUM, reading
from tests.support.segments import until

MIB = 1 << 20


class Disk:
    def __init__(self):
        self.took_s, self.runs, self.gate = 0.1, [], asyncio.Event()
        self.gate.set()

    async def prefetch(self, name, offset, length):
        self.runs.append(length // MIB)
        await self.gate.wait()
        if self.took_s is None:
            raise OperationNotImplemented
        return self.took_s

    def stream(self):
        return StreamRuns(self.ahead, [self.place], 0, self.place.length)

    async def time(self):
        assert not await self.stream().reach(1, MIB)  # nobody waits for a probe
        await until(lambda: not any(one.pending for one in self.ahead._drives.values()))
        assert self.runs.pop() == 2


@pytest.fixture
async def bench(time):
    async with reading() as made:
        yield made


@pytest.fixture
async def disk(bench, monkeypatch):
    monkeypatch.setattr(read_ahead, "memory_bytes", lambda: 8 << 30)
    made = Disk()
    made.place = replace(await bench.packed(b"x"), length=40 * MIB, record_size=40 * MIB)
    made.ahead = ReadAhead(lambda _: made, bench.segments.reader)
    yield made
    await made.ahead.close()


@pytest.mark.parametrize(("window", "runs"), [(MIB, [2, 16, 22]), (64 << 10, [2] * 20)])
async def test_a_slow_disk_stays_one_run_ahead_by_the_clients_speed(disk, window, runs):
    await disk.time()
    stream = disk.stream()
    assert await stream.reach(MIB, window)
    await asyncio.sleep(0)
    assert disk.runs == [2]
    assert await stream.reach(2 * MIB, window)
    await asyncio.sleep(0)
    assert disk.runs == runs[:2]
    assert await stream.reach(40 * MIB, window)
    assert disk.runs == runs


@pytest.mark.parametrize("took_s", [0.0, 0.002, None], ids=["cached", "fast", "earlier release"])
async def test_other_drives_are_only_timed_now_and_then(disk, took_s, time):
    disk.took_s = took_s
    await disk.time()
    assert not disk.ahead.is_wanted(disk.place, 0, MIB)
    time.advance(2 * read_ahead.PROBE_EVERY_S)
    assert disk.ahead.is_wanted(disk.place, 0, MIB)


async def test_a_drive_that_hangs_is_neither_waited_for_nor_asked_again(disk, time):
    await disk.time()
    disk.gate.clear()
    stream = disk.stream()
    time.advance(2 * read_ahead.STALLED_AFTER_S)
    assert not await stream.reach(1, MIB)
    assert not disk.ahead.is_wanted(disk.place, 0, MIB)


async def test_misses_are_expected_only_until_a_stream_is_cached(disk):
    await disk.time()
    for _ in range(read_ahead.COLD_IN_A_ROW):
        assert not disk.ahead.expects_miss(disk.place)
        await disk.stream().reach(1, MIB)
    disk.stream()
    assert disk.ahead.expects_miss(disk.place)
    disk.took_s = 0.0
    assert not await disk.stream().reach(1, MIB)
    disk.stream()
    assert not disk.ahead.expects_miss(disk.place)


async def test_a_run_covers_one_copy_with_its_checksums_or_the_healthy_data_shards(bench):
    ranges = bench.segments.reader.file_ranges
    [copy] = ranges(await bench.packed(MEDIUM), 0, len(MEDIUM))
    assert copy.offset + copy.length == HEADER_SIZE + record_length(len(MEDIUM))
    coded = (await bench.coded(LARGE))[0]
    assert sum(one.length for one in ranges(coded, 5, coded.length)) == coded.length - 5
    bench.segments.damage.pass_over(coded.segment_id, coded.epoch, 2)
    assert [one.name.index for one in ranges(coded, 0, coded.length)] == [0, 1, 3, 4, 5]


@pytest.mark.parametrize(("took_s", "is_failing"), [(0.1, False), (1.0, True)])
async def test_a_late_shard_is_used_again_once_it_is_cached(bench, disk, took_s, is_failing):
    await disk.time()
    reader, place, disk.took_s = bench.segments.reader, disk.place, took_s
    index = reader.file_ranges(place, 0, MIB)[0].name.index
    bench.segments.damage.pass_over(place.segment_id, place.epoch, index, for_s=SLOW_S)
    await disk.stream().reach(1, MIB)
    assert reader.is_known_bad(place, index) == is_failing
    assert disk.ahead.is_wanted(place, 0, MIB) != is_failing


async def test_bytes_that_were_read_ahead_are_still_verified(bench, monkeypatch):
    disk, places = Disk(), await bench.coded(LARGE)
    for store in bench.fleet.stores.values():
        store.prefetch = disk.prefetch
    monkeypatch.setattr("storage_nodes.read.page_cache.read", lambda *_: None)
    assert await bench.streamed(places, 0, len(LARGE)) == LARGE
    bench.shard(places[0], 2)[HEADER_SIZE + 200_000] ^= 1

    assert await bench.streamed(places, 7, len(LARGE)) == LARGE[7:]
    assert bench.segments.reader.ahead.cold_streams > 0
    assert await bench.noticed() == [(2, "corrupt")]
