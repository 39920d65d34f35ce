"""Zeros go only ahead of small appends on a slow disk, and never over written bytes."""

import pytest

from storage_nodes.stores import zero_fill
from storage_nodes.stores.zero_fill import FILL_BYTES, SLOW_IN_A_ROW, SMALL_BYTES, ZeroFill
from tests.support.nodes import opened

LIMIT = FILL_BYTES + 1000


def _timed(length=100):
    fill = ZeroFill(LIMIT)
    for _ in range(SLOW_IN_A_ROW):
        fill.record(length, 0.01)
    return fill


def _zeros(fill, offset, length, end=None):
    return sum(map(len, fill.pad(offset, [b"x" * length], end or offset + length))) - length


def test_each_part_of_the_preallocated_space_is_filled_once():
    fill, offsets = _timed(), (0, 100, FILL_BYTES + 100, LIMIT)
    assert [_zeros(fill, offset, 100) for offset in offsets] == [FILL_BYTES, 0, 800, 0]


def test_rewrites_large_appends_and_fast_disks_get_none():
    fill = _timed()
    assert _zeros(fill, 0, 100, end=200) == _zeros(fill, 0, SMALL_BYTES + 1) == 0
    fill.record(100, 0.001)
    assert _zeros(fill, 0, 100) == _zeros(_timed(SMALL_BYTES + 1), 0, 100) == 0


@pytest.mark.cluster
@pytest.mark.parametrize("uncached", [False, True])
async def test_appends_across_several_fills_read_back(shared, name, uncached, monkeypatch):
    monkeypatch.setattr(zero_fill, "SLOW_IN_A_ROW", 0)
    groups = [bytes([number]) * SMALL_BYTES for number in range(1, 8)]
    async with opened(shared) as store:
        file = await store.create(name, purpose="pack", size_bytes=2 << 20, uncached=uncached)
        for number, group in enumerate(groups):
            await file.write(number * SMALL_BYTES, [group], sync=True)
        content = await (await store.open(name)).read(0, 3 << 20)
    assert content == b"".join(groups).ljust(2 << 20, b"\0")
