"""Collecting: what nothing names goes through the trash for good, and nothing else does."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

import pytest

from objects.maintenance import rewrite
from objstore_core.base import clock, failpoints
from objstore_core.base import config as configuration
from objstore_core.base.errors import FailpointRaised
from objstore_core.base.names import new_id
from storage_nodes.cluster import shortage
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import garbage, layouts, orphans, retired
from storage_nodes.models import KeptShard
from tests.support.clock import FakeClock
from tests.support.drives import ask, big, forget
from tests.support.nodes import running_node
from tests.support.shard_stores import publish
from tests.support.work import perform, rounds_of
from workers.handlers.segments import collect, encode
from workers.helpers.storage import run

pytestmark = pytest.mark.usefixtures("journaled")


def test_a_segment_no_extent_names_goes_through_trash_for_good(drives):
    pack = big(drives)
    for version in pack.payloads:
        forget(version)

    rounds_of(collect.collect, 3)

    assert not drives.files()
    assert not any(store.trashed for store in drives.everything.values())
    assert layouts.segment(pack.id) is None


def test_a_segment_that_is_named_is_never_collected(drives):
    pack = big(drives)
    for version in list(pack.payloads)[1:]:
        forget(version)
    before = drives.files()

    rounds_of(collect.collect, 3)

    assert drives.files() == before


def test_nothing_goes_before_the_journal_knows_what_replaced_it(drives):
    """A rebuild from the drives would ask for the old files."""
    pack = big(drives)
    perform(encode.encode, pack.id)
    before = drives.files()
    ask("UPDATE journal_state SET xid = '0' RETURNING number")
    ask("UPDATE retired_layout SET not_before = now() - interval '1 day' RETURNING id")

    rounds_of(collect.collect, 3)
    assert drives.files() == before

    ask("UPDATE retired_layout SET not_before = now() RETURNING id")
    ask("UPDATE journal_state SET xid = '9223372036854775807' RETURNING number")
    rounds_of(collect.collect, 3)
    assert len(drives.files()) == 9


def test_garbage_waits_an_hour_for_the_journal_at_most(drives):
    """It may be what the journal has no room for."""
    pack = big(drives)
    ask("UPDATE journal_state SET snapshot = NULL RETURNING number")
    for version in pack.payloads:
        forget(version)
    rounds_of(collect.collect, 2)
    assert drives.files()

    ask("UPDATE retired_layout SET not_before = now() - interval '61 minutes' RETURNING id")
    rounds_of(collect.collect, 2)
    assert not drives.files()


def test_a_round_goes_on_behind_the_last_one(drives):
    packs = [big(drives, seed) for seed in (1, 2)]
    for version in packs[0].payloads | packs[1].payloads:
        forget(version)
    ask(
        "INSERT INTO job_done (id, family, subject, key, state, priority, run_at, cursor, outcome,"
        " done, attempts, token, owed_again, cancel_requested, last_error, detail)"
        " VALUES (%s, 'collect', '', 'slot', 'leased', 0, now(), to_jsonb(%s::text), 'done',"
        " 1, 1, 1, false, false, '', '{}') RETURNING id",
        new_id(),
        str(packs[0].id),
    )

    perform(collect.collect)

    assert layouts.segment(packs[0].id).state == "sealed"
    assert layouts.segment(packs[1].id) is None or layouts.segment(packs[1].id).state == "dead"


def test_coding_that_nobody_owes_is_owed_again(drives):
    pack = big(drives)
    ask("UPDATE segment SET sealed_at = now() - interval '1 hour' RETURNING id")

    perform(collect.collect)

    assert ask("SELECT subject FROM job WHERE family = 'encode'") == [(str(pack.id),)]


@pytest.mark.parametrize("family", ["encode", "repair"])
def test_work_on_a_segment_that_failed_is_owed_again_after_a_while(drives, family):
    pack = big(drives)
    layouts.noticed(layouts.segment(pack.id), 0, "corrupt")
    ask("UPDATE segment_shard SET noticed = now() - interval '1 hour' RETURNING id")
    ask("UPDATE segment SET sealed_at = now() - interval '1 hour' RETURNING id")
    perform(collect.collect)
    ask("UPDATE job SET state = 'failed' WHERE family = %s RETURNING id", family)
    asked = "SELECT state FROM job WHERE family = %s"

    perform(collect.collect)
    assert ask(asked, family) == [("failed",)]

    ask("UPDATE job SET changed = now() - interval '2 hours' RETURNING id")
    perform(collect.collect)
    assert ask(asked, family) == [("ready",)]


def test_a_dead_segment_refuses_new_references(drives):
    pack = big(drives)
    for version in pack.payloads:
        forget(version)

    perform(collect.collect)

    assert ask("SELECT segments_referable(ARRAY[%s]::uuid[])", pack.id) == [([False],)]


def test_a_file_that_a_segment_names_is_not_trashed_whatever_a_retired_row_says(drives):
    pack = big(drives)
    ask("SELECT retire(%s, 1, '{1,2,3}', 'replicated', interval '0')", pack.id)
    before = drives.files()

    rounds_of(collect.collect, 2)

    assert drives.files() == before


def test_replaced_copies_stay_while_their_successor_lacks_shards(drives):
    pack = big(drives)
    perform(encode.encode, pack.id)
    row = layouts.segment(pack.id)
    for index in (0, 1):
        del drives.everything[row.drives[index]].shards[ShardName(pack.id, row.epoch, index)]

    perform(collect.collect)

    assert (1, f"{pack.id.hex}.1.0") in drives.files()
    assert ask("SELECT subject FROM job WHERE family = 'repair'") == [(str(pack.id),)]


def test_an_old_file_nobody_names_is_an_orphan(drives):
    old = ShardName(new_id(), 1, 0)
    drives.everything[4].shards[old] = bytearray(b"old")
    drives.everything[4].ages_s[old] = 86_401.0
    drives.everything[4].shards[ShardName(new_id(), 1, 0)] = bytearray(b"young")
    perform(collect.collect, "drive:4")
    assert ask("SELECT count(*) FROM retired_layout") == [(0,)]

    ask("INSERT INTO metadata_check (compared) VALUES (now()) RETURNING 1")
    perform(collect.collect, "drive:4")
    perform(collect.collect)

    assert [bytes(held) for held in drives.everything[4].shards.values()] == [b"young"]


@pytest.mark.parametrize("is_retired", [False, True])
def test_a_file_that_a_recovery_could_not_quarantine_stays(drives, is_retired):
    names = {drive: ShardName(UUID(int=1), 1, drive - 1) for drive in (1, 2)}
    for drive, name in names.items():
        drives.everything[drive].shards[name] = bytearray(b"unknown")
        drives.everything[drive].ages_s[name] = 86_401.0
    KeptShard.objects.create(id=new_id(), segment_id=UUID(int=1), epoch=1, index=0, drive=1)
    # The other file of that layout on drive 2 is not kept with this one.
    KeptShard.objects.create(id=new_id(), segment_id=UUID(int=1), epoch=1, index=0, drive=2)
    ask("INSERT INTO metadata_check (compared) VALUES (now()) RETURNING 1")
    if is_retired:
        ask("SELECT retire(%s, 1, '{1,2}', 'coded', interval '0')", UUID(int=1))

    for drive in names:
        perform(collect.collect, f"drive:{drive}")
    rounds_of(collect.collect, 3)

    assert [list(drives.everything[drive].shards) for drive in names] == [[names[1]], []]


def test_a_file_whose_node_does_not_tell_its_age_is_left_alone(drives):
    """Nodes of earlier versions do not."""
    name = ShardName(new_id(), 1, 0)
    drives.everything[4].shards[name] = bytearray(b"perhaps young")
    drives.everything[4].ages_s[name] = None

    perform(collect.collect, "drive:4")
    perform(collect.collect)

    assert list(drives.everything[4].shards) == [name]


def test_a_worker_whose_clock_is_ahead_deletes_nothing_before_its_time(drives):
    """What lies in a drive's trash, and what nobody names, is as old as its node says."""
    trashed, young = ShardName(new_id(), 1, 0), ShardName(new_id(), 1, 0)
    ahead = FakeClock(clock.now() + timedelta(days=2))
    with running_node(drives=1) as node, configuration.override(jobs={"trash_s": 86_400.0}):
        store = node.local(0)
        drives.use(4, store)
        for name in (trashed, young):
            run(publish(store, name, b"written now"))
        run(store.trash(trashed))

        with clock.use(ahead):
            perform(collect.collect, "drive:4")
            rounds_of(collect.collect, 2)

        left = [run(store.stat(name)) for name in (trashed, young)]
        run(store.close())
    assert [stat and stat.trashed for stat in left] == [True, False]


def _begun(drives) -> tuple[layouts.SegmentRow, int]:
    """A coded segment, and a drive that holds nothing of it."""
    pack = big(drives)
    perform(encode.encode, str(pack.id))
    row = layouts.segment(pack.id)
    return row, next(drive for drive in drives.everything if drive not in row.drives)


def test_garbage_with_a_file_on_a_drive_that_is_away_holds_up_no_other(drives):
    row, _ = _begun(drives)
    drives.miss(row.drives[0])
    ask("DELETE FROM extent WHERE segment_id = %s RETURNING id", row.id)

    rounds_of(collect.collect, 3)

    waits = "SELECT bool_and(not_before > now() + interval '20 minutes') FROM retired_layout"
    assert ask(f"{waits} WHERE trashed_at IS NULL") == [(True,)]


def test_what_a_clock_that_was_ahead_wrote_holds_up_nothing(drives):
    """A week ahead, put back since: a killed gateway's segment, and garbage."""
    left, gone = big(drives, 1), big(drives, 2)
    ask(
        "UPDATE segment SET state = 'open', owner = 'killed', sealed_at = NULL,"
        " lease_until = now() + interval '7 days' WHERE id = %s RETURNING id",
        left.id,
    )
    for version in gone.payloads:
        forget(version)
    ask("SELECT bury(%s, interval '7 days')", gone.id)

    perform(collect.collect)

    soon = "now() + interval '2 hours 1 minute'"
    assert ask(f"SELECT lease_until < {soon} FROM segment WHERE id = %s", left.id) == [(True,)]
    assert ask(f"SELECT not_before < {soon} FROM retired_layout") == [(True,)]


def test_no_repair_adopts_a_file_that_may_be_on_its_way_to_trash(drives):
    """Also when nobody has heard from the drive for so long that it was put off."""
    row, elsewhere = _begun(drives)
    assert layouts.begin_shard(row, 2, elsewhere)
    is_it = "segment_id = %s AND epoch = %s RETURNING id"
    is_due = f"UPDATE retired_layout SET not_before = now() WHERE {is_it}"
    ask(is_due, row.id, row.epoch)
    (row_of_it,) = [each for each in retired.due(9) if each.epoch == row.epoch]

    assert retired.claim(row_of_it)[2] == elsewhere

    assert not layouts.begin_shard(row, 2, elsewhere)
    retired.put_off(row_of_it, 60)
    assert not layouts.begin_shard(row, 2, elsewhere)
    assert not layouts.swap_shard(row, 2, old=row.drives[2], new=elsewhere, grace_s=0)
    ask(
        f"UPDATE retired_layout SET claimed_at = now() - interval '1 hour' WHERE {is_it}",
        row.id,
        row.epoch,
    )
    assert layouts.begin_shard(row, 2, elsewhere)


def test_a_file_that_a_repair_is_writing_is_no_orphan(drives):
    row, elsewhere = _begun(drives)
    layouts.begin_shard(row, 2, elsewhere)

    assert orphans.retire(elsewhere, [(row.id, row.epoch, 2)]) == 0


def test_a_file_that_its_segment_names_is_no_orphan(drives):
    row, _ = _begun(drives)

    retired = [
        orphans.retire(drive, [(row.id, row.epoch, index)])
        for index, drive in enumerate(row.drives)
    ]

    assert retired == [0] * 9


def test_abandoned_uploads_segments_are_collected(drives):
    segment = new_id()
    ask(
        "INSERT INTO segment (id, storage_policy, layout, state, epoch, owner, lease_until, drives,"
        " cell_size) VALUES (%s, 'ec-6-3', 'coded', 'writing', 1, 'x', now() - interval '1s',"
        " '{1,2,3,4,5,6,7,8,9}', 65536) RETURNING id",
        segment,
    )
    drives.everything[3].shards[ShardName(segment, 1, 2)] = bytearray(b"part of it")

    rounds_of(collect.collect, 3)

    assert not drives.files()
    assert layouts.segment(segment) is None


@pytest.mark.parametrize("point", ["collect.claimed", "collect.trashed", "collect.burying"])
def test_a_stopped_collection_is_taken_up_again(drives, point):
    pack = big(drives)
    for version in pack.payloads:
        forget(version)
    failpoints.arm(f"{point}=raise")
    with pytest.raises(FailpointRaised):
        rounds_of(collect.collect, 2)
    failpoints.arm("")

    rounds_of(collect.collect, 3)

    assert not drives.files()


def test_a_deleted_segment_stays_while_a_download_has_leased_it(drives):
    pack = big(drives)
    for version in pack.payloads:
        forget(version)
    rewrite.bury(pack.id, 0)

    for seconds in (600, -1):
        ask("UPDATE segment SET lease_until = now() + %s * interval '1 s' RETURNING id", seconds)
        rounds_of(collect.collect, 2)
        assert bool(drives.files()) == (seconds > 0)


@pytest.mark.parametrize("is_last_deleted", [False, True])
def test_staged_copies_count_as_replaced_unless_encoding_cut_a_record_off(drives, is_last_deleted):
    pack = big(drives)
    forget(list(pack.payloads)[-1 if is_last_deleted else 0])
    perform(encode.encode, pack.id)
    [row] = retired.due(10)

    is_replaced = run(garbage.is_replaced(row, layouts.segment(pack.id), drives.stores))

    assert is_replaced != is_last_deleted


def test_staged_copies_stay_only_for_a_download_of_what_encoding_cut_off(drives):
    pack = big(drives)
    forget(list(pack.payloads)[-1])
    perform(encode.encode, pack.id)

    for offset in (0, layouts.segment(pack.id).size):
        ask(shortage._LEASE, 600, [pack.id], [offset])
        assert bool(retired.due(10)) == (offset == 0)
