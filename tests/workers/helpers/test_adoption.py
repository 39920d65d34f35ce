"""Shards that lie whole where no row names them: left by a stopped repair, or brought back."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress

import pytest

from objstore_core.base import config as configuration
from objstore_core.base import failpoints
from objstore_core.base.errors import FailpointRaised
from objstore_core.jobs.step import NotYet
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts, rebuild, retired
from tests.support.coded import coded, payload_of
from tests.support.drives import ask, big
from tests.support.work import perform, rounds_of
from workers.handlers.integrity import repair
from workers.handlers.segments import collect, encode

pytestmark = pytest.mark.usefixtures("journaled")

# What is retired is due at once.
AT_ONCE = {"grace_s": 0.0, "trash_s": 3600.0}


def in_zones(row) -> list[int]:
    """How many shards of the segment each zone holds."""
    return sorted(Counter(drive % 3 for drive in row.drives).values())


def host(drives, zone: int) -> list[int]:
    return [drive for drive in drives.everything if drive % 3 == zone]


def upkeep(pack, rounds: int = 4) -> None:
    """What a running store does about a segment in the course of hours."""
    for _ in range(rounds):
        ask("UPDATE retired_layout SET not_before = now() WHERE trashed_at IS NULL RETURNING id")
        perform(collect.collect)
        with suppress(NotYet):
            perform(repair.repair, pack.id)


def stored_without_a_host(drives, pack):
    """The host of one zone is away for so long that the others have replaced it."""
    perform(encode.encode, pack.id)
    drives.miss(*host(drives, 0))
    upkeep(pack)
    row = layouts.segment(pack.id)
    assert in_zones(row) == [1, 4, 4]  # a ninth drive is not there
    return row


def test_a_host_that_returns_gets_its_shards_back(drives):
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        stored_without_a_host(drives, pack)

        drives.bring_back(*host(drives, 0))
        upkeep(pack)

    row = layouts.segment(pack.id)
    assert in_zones(row) == [3, 3, 3]
    named = {(drive, f"{pack.id.hex}.{row.epoch}.{at}") for at, drive in enumerate(row.drives)}
    assert drives.files() == named
    drives.lose(*host(drives, 1))
    assert {v: payload_of(drives, v) for v in pack.payloads} == pack.payloads


def test_a_host_that_returns_makes_up_for_one_that_is_lost_meanwhile(drives):
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        stored_without_a_host(drives, pack)

        drives.lose(*host(drives, 1))
        drives.bring_back(*host(drives, 0))
        upkeep(pack)

    assert {v: payload_of(drives, v) for v in pack.payloads} == pack.payloads


def test_a_returned_shard_that_is_damaged_does_not_come_home(drives):
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        row = stored_without_a_host(drives, pack)
        for index, (drive, *_) in retired.shards_of(row).items():
            drives.file(drive, pack.id, row.epoch, index)[HEADER_SIZE + 5] ^= 1

        drives.bring_back(*host(drives, 0))
        upkeep(pack)

    now = layouts.segment(pack.id)
    assert not {drive for drive in now.drives if drive % 3 == 0} - set(row.drives)
    assert not retired.shards_of(now)  # an orphan is found by and by


def test_shards_on_drives_that_take_nothing_new_count_in_their_zone(drives):
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        perform(encode.encode, pack.id)
        row = layouts.segment(pack.id)
        index = next(at for at, drive in enumerate(row.drives) if drive % 3 == 1)
        free = next(drive for drive in host(drives, 0) if drive not in row.drives)
        copy_to(drives, row, index, free)
        assert layouts.begin_shard(row, index, free)
        drives.only_reads(*(drive for drive in row.drives if drive % 3 == 0))

        upkeep(pack)

    assert layouts.segment(pack.id).drives == row.drives


def test_a_replaced_shard_is_no_reason_to_crowd_a_zone(drives):
    """A host has its shards again; then one of its disks dies, and others still hold its shard."""
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        stored_without_a_host(drives, pack)
        drives.bring_back(*host(drives, 0))
        upkeep(pack)
        row = layouts.segment(pack.id)
        elsewhere = retired.shards_of(row)
        dead = next(
            row.drives[index]
            for index, held in elsewhere.items()
            if row.drives[index] % 3 == 0 and any(drive % 3 for drive in held)
        )

        drives.lose(dead)
        upkeep(pack)

    assert in_zones(layouts.segment(pack.id)) == [3, 3, 3]


def test_nothing_retired_goes_while_its_segment_lacks_shards(drives):
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        row = stored_without_a_host(drives, pack)
        drives.bring_back(*host(drives, 0))
        before = drives.files()
        drives.miss(*(drive for drive in row.drives if drive % 3 == 1))

        perform(collect.collect)

    assert drives.files() == before


def test_a_damaged_shard_is_no_reason_to_let_a_good_one_go(drives):
    pack = big(drives)
    with configuration.override(jobs={"grace_s": 0.0, "trash_s": 0.0}):
        perform(encode.encode, pack.id)
        row = moved(drives, pack, 2)
        for index in (2, 3, 4, 5):
            drives.file(row.drives[index], pack.id, row.epoch, index)[5000] ^= 1
            layouts.noticed(row, index, "corrupt")

        rounds_of(collect.collect, 2)
        with suppress(NotYet):
            perform(repair.repair, pack.id)

    assert {v: payload_of(drives, v) for v in pack.payloads} == pack.payloads


def copy_to(drives, row, index: int, drive: int) -> None:
    name = ShardName(row.id, row.epoch, index)
    held = drives.file(row.drives[index], row.id, row.epoch, index)
    drives.everything[drive].shards[name] = bytearray(held)


def moved(drives, pack, index: int):
    """The segment after one of its shards has moved to another drive of its zone."""
    row = layouts.segment(pack.id)
    free = next(drive for drive in host(drives, row.drives[index] % 3) if drive not in row.drives)
    copy_to(drives, row, index, free)
    assert layouts.begin_shard(row, index, free)
    assert layouts.swap_shard(row, index, old=row.drives[index], new=free, grace_s=0)
    return layouts.segment(pack.id)


def test_what_a_stopped_repair_wrote_counts_when_more_is_lost(drives):
    pack = big(drives)
    perform(encode.encode, pack.id)
    drives.lose(*layouts.segment(pack.id).drives[:3])
    failpoints.arm("repair.copied=raise")
    with pytest.raises(FailpointRaised):
        perform(repair.repair, pack.id)
    failpoints.arm("")
    drives.lose(layouts.segment(pack.id).drives[8])

    with pytest.raises(NotYet, match="1 shard waiting for a drive"):
        perform(repair.repair, pack.id)

    row = layouts.segment(pack.id)
    assert all(
        asyncio.run(rebuild.is_whole(coded(row), at, drives.stores[drive]))
        for at, drive in enumerate(row.drives[:8])
    )


@pytest.mark.parametrize("is_full", [False, True])
def test_a_retired_shard_is_taken_out_of_trash_when_it_is_needed(drives, is_full):
    """Four of nine are lost, but one lies in the trash of a drive it had been moved from."""
    pack = big(drives)
    with configuration.override(jobs=AT_ONCE):
        perform(encode.encode, pack.id)
        home = layouts.segment(pack.id).drives[2]
        row = moved(drives, pack, 2)
        perform(collect.collect)
        assert ShardName(pack.id, row.epoch, 2) in drives.everything[home].trashed
        if is_full:
            drives.only_reads(home)

        drives.lose(*row.drives[2:6])
        upkeep(pack, 1)

    assert {v: payload_of(drives, v) for v in pack.payloads} == pack.payloads


def test_a_copy_left_short_by_a_killed_gateway_is_completed(drives):
    """Nobody knows which copies are whole when the lease runs out: they are read through."""
    pack = big(drives)
    row = layouts.segment(pack.id)
    ask(
        "UPDATE segment SET state = 'open', storage_policy = 'rep-3', owner = 'killed',"
        " lease_until = now(), sealed_at = NULL, confirmed = '{0,0,0}' RETURNING id"
    )
    whole = bytes(drives.file(row.drives[2], pack.id, 1, 2))
    del drives.file(row.drives[2], pack.id, 1, 2)[HEADER_SIZE + 5000 :]

    layouts.seal(pack.id, 1)
    assert ask("SELECT subject FROM job WHERE family = 'repair'") == [(str(pack.id),)]
    perform(repair.repair, pack.id)

    row = layouts.segment(pack.id)
    assert row.confirmed == (row.size,) * 3
    held = bytes(drives.file(row.drives[2], pack.id, 1, 2))
    assert held == whole[: len(held)]
    assert len(held) >= HEADER_SIZE + row.size


def test_a_copy_made_anew_holds_what_nobody_names_at_the_moment(drives):
    """An object that is being copied may name the record of a source that was just deleted."""
    pack = big(drives)
    row = layouts.segment(pack.id)
    last = list(pack.payloads)[-1]
    extent = ask("DELETE FROM extent WHERE version_id = %s RETURNING *", last)
    drives.lose(row.drives[1])
    perform(repair.repair, pack.id)

    ask(
        f"INSERT INTO extent VALUES ({', '.join(['%s'] * len(extent[0]))}) RETURNING id", *extent[0]
    )

    now = layouts.segment(pack.id)
    drives.hide(now.drives[0], now.drives[2])
    perform(encode.encode, pack.id)
    assert {v: payload_of(drives, v) for v in pack.payloads} == pack.payloads
