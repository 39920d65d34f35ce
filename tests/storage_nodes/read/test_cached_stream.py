"""Streams whose windows are in the page cache."""

import asyncio
import random

import pytest

from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.read import page_cache
from tests.support.read_bench import LARGE, reading


@pytest.fixture(autouse=True, params=[1, 9999], ids=["in threads", "on the loop"])
def read_ahead(request, monkeypatch):
    monkeypatch.setattr(page_cache, "_READ_AHEAD_FROM_CORES", request.param)


async def test_damage_in_the_middle_is_decoded_around_and_reported():
    async with reading() as bench:
        places = await bench.coded(LARGE)
        bench.shard(places[0], 2)[HEADER_SIZE + 200_000] ^= 1
        assert await bench.streamed(places, 0, len(LARGE)) == LARGE
        assert await bench.noticed() == [(2, "corrupt")]


async def test_the_loop_runs_between_windows_and_a_cancelled_read_loses_none():
    async with reading() as bench:
        stream = bench.segments.stream(await bench.coded(LARGE), 0, len(LARGE))
        content = b""
        while piece := await stream.next():
            content += piece
            abandoned = asyncio.create_task(stream.next())
            await asyncio.sleep(0)
            assert abandoned.cancel()
        assert content == LARGE


@pytest.mark.parametrize("seed", range(3))
async def test_the_window_may_change_between_pieces(seed):
    chance = random.Random(seed)
    async with reading() as bench:
        start, content = chance.randrange(100_000), b""
        stream = bench.segments.stream(await bench.coded(LARGE), start, len(LARGE))
        previous = stream.window = 64 << 10
        while piece := await stream.next():
            content += piece
            assert len(piece) <= max(previous, stream.window)
            if stream.window == 64 << 10:
                assert (stream._ahead, stream._cached) == (None, None)
            previous, stream.window = stream.window, chance.choice([64, 64, 128, 512, 1024]) << 10
        assert content == LARGE[start:]
