"""Bodies of some size that arrive together: one coded segment, or the pack for each."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from uuid import UUID

import pytest

from objstore_core.base import failpoints
from objstore_core.base.config import NEVER, override
from objstore_core.base.errors import DriveFenced
from storage_nodes.formats.pack_format import record_length
from storage_nodes.located import Stored
from storage_nodes.write import batches, fanout
from storage_nodes.write.batches import SMALLEST
from tests.support.segments import SegmentsBench, located, until

VERSION = UUID(int=9)
MIB = 1 << 20
RECORD = record_length(MIB)


@pytest.fixture
async def bench() -> AsyncIterator[SegmentsBench]:
    made = SegmentsBench()
    yield made
    await made.close()


def body(number: int, size: int = MIB) -> list[bytes]:
    """In pieces, as it came."""
    piece = bytes([number]) * (size // 2)
    return [piece, piece]


def together(bench: SegmentsBench, sizes: Sequence[int]) -> list[asyncio.Task[Stored]]:
    """Appends asked for at once, numbered from 1."""
    return [
        asyncio.create_task(bench.segments.append("ec-6-3", "fast", VERSION, body(number, size)))
        for number, size in enumerate(sizes, start=1)
    ]


async def appended(bench: SegmentsBench, sizes: Sequence[int]) -> list[Stored]:
    """What became of them, as if each had been committed since."""
    everyone = await asyncio.gather(*together(bench, sizes))
    for stored in everyone:
        stored.settle()
    return everyone


async def test_those_that_come_while_one_is_written_share_a_coded_segment(
    bench: SegmentsBench,
) -> None:
    first, *others = await appended(bench, [MIB] * 7)

    assert bench.row(first).layout == "replicated", "nobody was there to wait for"
    assert {stored.segment_id for stored in others} == {others[0].segment_id}
    assert (bench.row(others[0]).layout, bench.row(others[0]).size) == ("coded", 6 * RECORD)
    for number, stored in enumerate(others, start=2):
        content = await bench.segments.read(located(bench.rows, stored), 0, MIB)
        assert content == b"".join(body(number))


async def test_one_after_the_other_they_go_into_the_pack(bench: SegmentsBench) -> None:
    for number in range(8):
        stored = await bench.segments.append("ec-6-3", "fast", VERSION, body(number))
        stored.settle()
        assert bench.row(stored).layout == "replicated"


@pytest.mark.parametrize("sizes", [[MIB] * 4, [SMALLEST - 2] * 64], ids=["too few", "small ones"])
async def test_what_is_not_worth_a_segment_goes_into_the_pack(
    bench: SegmentsBench, sizes: list[int]
) -> None:
    everyone = await appended(bench, sizes)

    assert {bench.row(stored).layout for stored in everyone} == {"replicated"}


async def test_with_too_few_drives_to_code_nobody_waits() -> None:
    bench = SegmentsBench(drives=8)

    everyone = await appended(bench, [MIB] * 8)

    assert {bench.row(stored).layout for stored in everyone} == {"replicated"}
    await bench.close()


async def test_all_coding_may_be_left_to_the_workers() -> None:
    with override(coding={"inline_from": NEVER}):
        bench = SegmentsBench()

    everyone = await appended(bench, [MIB] * 8)

    assert {bench.row(stored).layout for stored in everyone} == {"replicated"}
    await bench.close()


async def test_no_segment_grows_beyond_its_size() -> None:
    with override(coding={"segment_size": 8 * MIB}):
        bench = SegmentsBench()

    everyone = await appended(bench, [MIB] * 20)

    sizes = [row.size for row in bench.rows.rows.values() if row.layout == "coded"]
    assert sizes
    assert max(sizes) <= 3 * RECORD
    assert (
        sum(sizes) + sum(RECORD for stored in everyone if bench.row(stored).layout == "replicated")
        == 20 * RECORD
    )
    await bench.close()


@pytest.mark.usefixtures("disarmed")
async def test_when_it_cannot_be_coded_everyone_appends_alone(bench: SegmentsBench) -> None:
    failpoints.arm("coded.mid-stripes=raise")

    everyone = await appended(bench, [MIB] * 7)

    assert {bench.row(stored).layout for stored in everyone} == {"replicated"}
    coded = [row.state for row in bench.rows.rows.values() if row.layout == "coded"]
    assert coded == ["dead"]


async def test_two_drives_that_fail_lose_nobody_the_answer(bench: SegmentsBench) -> None:
    bench.fleet.hold()
    asked = together(bench, [MIB] * 7)
    await until(lambda: bool(bench.rows.rows))
    for drive in (1, 2):
        bench.fleet.stores[drive].failing = DriveFenced(drive=drive)
    bench.fleet.release()

    everyone = await asyncio.gather(*asked)

    for number, stored in enumerate(everyone, start=1):
        stored.settle()
        content = await bench.segments.read(located(bench.rows, stored), 0, MIB)
        assert content == b"".join(body(number))


def unused(bench: SegmentsBench) -> list[int]:
    """Drives without a copy of the pack that is open."""
    (pack,) = bench.rows.rows.values()
    return [drive for drive in bench.fleet.stores if drive not in pack.drives]


async def test_a_drive_that_hangs_holds_up_nobody_for_long(
    bench: SegmentsBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batches, "PATIENCE_S", 0.05)
    await appended(bench, [MIB])
    bench.fleet.hold(unused(bench)[0])

    everyone = await appended(bench, [MIB] * 7)

    assert {bench.row(stored).layout for stored in everyone} == {"replicated"}


async def test_the_row_of_a_segment_given_up_does_not_wait_for_its_drives(
    bench: SegmentsBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fanout, "STALL_S", 0.05)
    await appended(bench, [MIB])
    hung = unused(bench)[:2]
    asked = together(bench, [MIB] * 7)
    await until(lambda: all(bench.fleet.stores[drive].writes for drive in hung))
    bench.fleet.hold(*hung)

    for stored in await asyncio.gather(*asked):
        stored.settle()
    await until(lambda: bench.states() == ["dead", "open"])

    assert not bench.segments._own._leased


async def test_those_who_wait_when_drives_go_are_not_forgotten(
    bench: SegmentsBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nothing more gathers then, and there may always be somebody who is appending alone."""
    monkeypatch.setattr(batches, "PATIENCE_S", 0.05)
    await appended(bench, [MIB])
    (pack,) = bench.rows.rows.values()
    bench.fleet.hold(*pack.drives)
    first, waiting = together(bench, [MIB] * 2)
    await asyncio.sleep(0)
    bench.fleet.lost = {unused(bench)[0]}

    await until(lambda: not bench.segments._batches._lanes["ec-6-3"].waiting)
    assert not first.done()
    bench.fleet.release()

    for stored in await asyncio.gather(first, waiting):
        assert bench.row(stored).layout == "replicated"
        stored.settle()


async def test_a_request_that_goes_away_takes_nobody_with_it(bench: SegmentsBench) -> None:
    asked = together(bench, [MIB] * 8)
    await until(lambda: any(row.layout == "coded" for row in bench.rows.rows.values()))
    asked[3].cancel()

    everyone = await asyncio.gather(*asked, return_exceptions=True)

    assert isinstance(everyone.pop(3), asyncio.CancelledError)
    for stored in everyone:
        assert isinstance(stored, Stored)
        stored.settle()


async def test_the_lease_is_kept_until_all_have_settled(bench: SegmentsBench) -> None:
    first, *others = await asyncio.gather(*together(bench, [MIB] * 7))
    first.settle()
    own = bench.segments._own

    for stored in others[1:]:
        stored.settle()
    await own.renew()
    assert bench.rows.renewals == 1

    others[0].settle()
    await own.renew()
    assert bench.rows.renewals == 1
