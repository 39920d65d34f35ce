"""What the first version wrote is read: a coded segment, and a copy of a pack segment.

`tests/golden` keeps their files, and where a look-up said they were. They stay as they are when a
format changes; the new one is added beside them.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import AsyncIterator
from random import Random
from typing import Any
from uuid import UUID

import pytest

from storage_nodes.formats.shard_name import ShardName
from storage_nodes.located import Located
from tests.support.read_bench import ReadBench, reading
from tests.support.repository import REPOSITORY

GOLDEN = REPOSITORY / "tests" / "golden"
CONTENT = {"coded": Random(22).randbytes(20_000), "pack": Random(12).randbytes(5_000)}


@pytest.fixture
async def bench() -> AsyncIterator[ReadBench]:
    async with reading() as made:
        yield made


def placed(bench: ReadBench, kind: str, *lost: int) -> Located:
    """The kept files on the drives they were on, but for those lost."""
    told: dict[str, Any] = json.loads((GOLDEN / "segments-1.json").read_text())[kind]
    place = Located(**told | {"segment_id": UUID(told["segment_id"])})
    for index, drive in enumerate(place.drives):
        file = GOLDEN / f"{kind}-1.{index}"
        if index not in lost and file.exists():
            name = ShardName(place.segment_id, place.epoch, index)
            bench.fleet.stores[drive].shards[name] = bytearray(file.read_bytes())
    return place


@pytest.mark.parametrize("kind", CONTENT)
async def test_it_is_read_back(bench: ReadBench, kind: str) -> None:
    place = placed(bench, kind)

    assert await bench.segments.read(place, 0, place.length) == CONTENT[kind]
    assert await bench.segments.read(place, 4321, 4999) == CONTENT[kind][4321:4999]


@pytest.mark.parametrize("lost", [*itertools.combinations(range(9), 3)][::7], ids=str)
async def test_it_is_read_back_without_three_shards(
    bench: ReadBench, lost: tuple[int, ...]
) -> None:
    place = placed(bench, "coded", *lost)

    assert await bench.segments.read(place, 0, place.length) == CONTENT["coded"]
