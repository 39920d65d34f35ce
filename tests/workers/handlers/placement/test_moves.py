"""Rebalance and drain move shards without losing any."""

from dataclasses import replace
from unittest.mock import AsyncMock
from uuid import uuid4

import pytest

from objstore_core.base import failpoints
from objstore_core.base.errors import FailpointRaised, InvalidRequest, OperationAborted
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import draining, exposure
from storage_nodes.cluster import drives as drive_service
from storage_nodes.cluster.balance import Planner
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.maintenance import layouts
from storage_nodes.models import Drive, KeptShard, Node, SegmentCheck, Zone
from tests.support.coded import payload_of
from tests.support.drives import SealedPack
from tests.support.holds import held
from tests.support.older_pages import lost_writes
from tests.support.sparse import coded_packs
from tests.support.work import perform
from workers.handlers.integrity import repair, scrub
from workers.handlers.placement import drain, rebalance
from workers.handlers.segments import collect

pytestmark = pytest.mark.usefixtures("journaled", "registered")


@pytest.fixture
def registered(drives):
    for drive in drives.drives.values():
        zone, _ = Zone.objects.get_or_create(name=drive.zone)
        node, _ = Node.objects.get_or_create(name=drive.zone, zone=zone, defaults={"id": uuid4()})
        Drive.objects.create(id=drive.id, uuid=uuid4(), node=node)


def assert_intact(drives, pack):
    perform(collect.collect)
    perform(scrub.scrub, full=True)
    assert all(SegmentCheck.objects.get(pk=pack.id).verified)
    assert {version: payload_of(drives, version) for version in pack.payloads} == pack.payloads


def test_a_spread_of_4_4_1_is_reported_and_restored_despite_a_crash(drives):
    drives.hide(6, 9, 12)
    [pack] = coded_packs(drives, 1)
    assert exposure.summary()["tolerance"] == {"drives": 3, "nodes": 0, "zones": 0}
    drives.show(6, 9, 12)
    failpoints.arm("repair.copied=raise")
    with pytest.raises(FailpointRaised):
        perform(rebalance.rebalance, full=True)
    failpoints.arm("")

    perform(rebalance.rebalance, full=True)

    assert exposure.summary()["tolerance"] == {"drives": 3, "nodes": 1, "zones": 1}
    assert_intact(drives, pack)


def queued_segments():
    return [job.subject for job in Job.objects.filter(family="rebalance", detail__segment=True)]


def test_a_segment_that_was_encoded_without_some_drives_is_spread_by_its_own_job(
    drives, monkeypatch
):
    coded_packs(drives, 1)
    drives.hide(6, 9, 12)
    [pack] = coded_packs(drives, 1)
    assert queued_segments() == [str(pack.id)]
    drives.show(6, 9, 12)
    with monkeypatch.context() as patch:
        for drive in (6, 9, 12):
            patch.setattr(drives.everything[drive], "is_silent", True)
        with pytest.raises(NotYet, match="does not answer"):
            perform(rebalance.rebalance, pack.id, segment=True)

    perform(rebalance.rebalance, pack.id, segment=True)

    assert exposure.summary()["tolerance"] == {"drives": 3, "nodes": 1, "zones": 1}
    assert_intact(drives, pack)


def test_a_crowded_segment_gets_no_job_if_no_other_zone_has_a_drive(drives):
    drives.hide(6, 9, 12)
    Drive.objects.filter(pk__in=(6, 9, 12)).update(weight=0)
    coded_packs(drives, 1)
    assert not queued_segments()


def test_a_repair_that_began_before_a_host_came_back_ends_in_a_rebalance(drives):
    [pack] = coded_packs(drives, 1)
    host = (3, 6, 9, 12)
    drives.lose(*host)
    with pytest.raises(NotYet, match="1 shard waiting"):
        perform(repair.repair, pack.id)
    drives.bring_back(*host)
    assert not queued_segments()
    perform(repair.repair, pack.id)
    assert queued_segments() == [str(pack.id)]

    perform(rebalance.rebalance, pack.id, segment=True)

    assert exposure.summary()["tolerance"] == {"drives": 3, "nodes": 1, "zones": 1}
    assert_intact(drives, pack)


def test_data_leaves_a_drive_that_joined_another_group(drives):
    [pack] = coded_packs(drives, 1)
    before = layouts.segment(pack.id).drives
    drives.drives[before[0]] = replace(drives.drives[before[0]], group="cold")

    perform(rebalance.rebalance, full=True)

    assert set(before) - set(layouts.segment(pack.id).drives) == {before[0]}
    assert_intact(drives, pack)


def test_a_drain_waits_for_a_target_and_reconstructs_a_corrupt_shard(drives):
    [pack] = coded_packs(drives, 1)
    row = layouts.segment(pack.id)
    leaving, spare = Drive.objects.filter(pk=row.drives[0]), set(drives.drives) - set(row.drives)
    drives.file(row.drives[0], row.id, row.epoch, 0)[HEADER_SIZE] ^= 1
    draining.start(leaving.all(), actor="test")
    drives.hide(*spare)
    with pytest.raises(NotYet, match="1 shard left"):
        perform(drain.drain, row.drives[0])
    with pytest.raises(InvalidRequest, match="not empty"):
        drive_service.remove(leaving.get(), actor="test")
    drives.show(*spare)

    perform(drain.drain, row.drives[0])

    drive_service.remove(leaving.get(), actor="test")
    drives.remove(row.drives[0])
    assert_intact(drives, pack)
    assert exposure.summary()["tolerance"]["zones"] == 1


def test_a_drain_passes_over_a_drive_that_cannot_quarantine_a_kept_file(drives):
    [pack] = coded_packs(drives, 1)
    row = layouts.segment(pack.id)
    draining.start(Drive.objects.filter(pk=row.drives[0]), actor="test")
    best = Planner(drives.drives, drives.writable()).evacuate(row, 0, "drain").drive
    KeptShard.objects.create(id=uuid4(), segment_id=row.id, epoch=row.epoch, index=0, drive=best)
    drives.everything[best].quarantine = AsyncMock(side_effect=OperationAborted())

    perform(drain.drain, row.drives[0])

    assert layouts.segment(pack.id).drives[0] not in (row.drives[0], best)
    assert KeptShard.objects.exists()


def test_a_rebalance_passes_over_it_too(drives):
    drives.hide(6, 9, 12)
    [pack] = coded_packs(drives, 1)
    drives.show(6, 9, 12)
    row = layouts.segment(pack.id)
    best = Planner(drives.drives, drives.writable()).next_move(row).drive
    for index in range(len(row.drives)):
        place = {"epoch": row.epoch, "index": index, "drive": best}
        KeptShard.objects.create(id=uuid4(), segment_id=row.id, **place)
    drives.everything[best].quarantine = AsyncMock(side_effect=OperationAborted())

    perform(rebalance.rebalance, full=True)

    assert best not in layouts.segment(pack.id).drives
    assert exposure.summary()["tolerance"]["zones"] == 1


def test_a_rebalance_that_every_target_refuses_is_repeated(drives):
    drives.hide(6, 9, 12)
    [pack] = coded_packs(drives, 1)
    drives.show(6, 9, 12)
    for drive in (6, 9, 12):
        drives.everything[drive].quarantine = AsyncMock(side_effect=OperationAborted())
        for index in range(9):
            place = {"epoch": layouts.segment(pack.id).epoch, "index": index, "drive": drive}
            KeptShard.objects.create(id=uuid4(), segment_id=pack.id, **place)

    perform(rebalance.rebalance, full=True)

    assert Job.objects.filter(family="rebalance", subject="retry").exists()


def test_a_drain_that_leaves_too_few_drives_changes_nothing(drives):
    coded_packs(drives, 1)

    with pytest.raises(InvalidRequest, match="needs 9 drives, but only 8"):
        draining.start(draining.drives_of(Node.objects.first()), actor="test")

    assert not Drive.objects.filter(draining=True).exists()


def test_a_drain_survives_the_loss_of_its_job_until_it_is_stopped(drives):
    node = draining.drives_of(Node.objects.first())
    draining.start(node, actor="test")
    Job.objects.all().delete()
    perform(rebalance.rebalance, full=True)
    assert Job.objects.filter(family="drain").count() == 4

    draining.stop(node, actor="test")

    assert not Job.objects.filter(family="drain").exists()
    assert not Drive.objects.exclude(state="active", draining=False).exists()


def test_a_pass_is_repeated_for_a_crowded_pack_that_was_still_open(drives):
    pack = SealedPack(drives, [100])
    open_on = (
        "UPDATE segment SET state = 'open', owner = 'a gateway', lease_until = now(), drives = %s"
        " WHERE id = %s"
    )
    retries = Job.objects.filter(family="rebalance", subject="retry")
    for placed, is_repeated in (([1, 2, 3], False), ([1, 4, 7], True)):
        statements.changed(open_on, placed, pack.id)
        perform(rebalance.rebalance, full=True)
        assert retries.exists() == is_repeated


def test_a_drive_is_not_drained_while_a_newer_history_may_need_its_files(drives):
    leaving = Drive.objects.filter(pk=1)
    draining.start(leaving.all(), actor="test")

    with held("unverified"), pytest.raises(NotYet, match="could not see"):
        perform(drain.drain, 1)
    assert not draining.is_drained(leaving.get())

    perform(drain.drain, 1)
    assert draining.is_drained(leaving.get())


def test_a_drive_is_not_drained_while_a_segment_row_is_lost(drives):
    SealedPack(drives, [100])
    leaving = Drive.objects.filter(pk=1)
    draining.start(leaving.all(), actor="test")
    statements.changed(
        "SET session_replication_role = replica; DELETE FROM segment;"
        " RESET session_replication_role"
    )

    with pytest.raises(NotYet, match="may have more shards"):
        perform(drain.drain, 1)

    assert not draining.is_drained(leaving.get())


def test_a_drive_is_not_drained_while_a_move_to_it_is_hidden(drives):
    SealedPack(drives, [100])
    [used] = statements.rows("SELECT drives FROM segment")[0]
    other = Drive.objects.exclude(pk__in=used).first().pk
    with lost_writes("segment"):
        statements.changed("UPDATE segment SET drives[1] = %s", other)
    draining.start(Drive.objects.filter(pk=other), actor="test")

    with pytest.raises(NotYet, match="may have more shards"):
        perform(drain.drain, other)
