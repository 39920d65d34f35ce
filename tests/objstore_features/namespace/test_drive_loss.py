"""A cell that has lost too many drives hands over, but only where that helps."""

from datetime import timedelta

import pytest

from buckets.directory import DIVERGED, STANDBY
from buckets.models import Bucket
from objects.models import Extent, Version
from objstore_core.base import clock
from objstore_core.base.errors import (
    CellUnavailable,
    InvalidBucketState,
    NodeUnreachable,
    OperationNotImplemented,
)
from objstore_core.base.names import new_id
from objstore_features.namespace import membership, placing, status
from objstore_features.namespace.directory import feed
from objstore_features.namespace.failover import drive_loss, handover, leases, plan
from objstore_features.namespace.mirror import roles
from objstore_features.namespace.models import AutoFailover, Holding, Mirror, Notice
from objstore_features.namespace.transport import calls
from storage_nodes.models import Drive, Node, Segment
from storage_nodes.stores.http import HttpNode
from tests.support.armed_cell import add_bucket, arm, homes
from tests.support.clock import ShiftedClock
from tests.support.clusters import register_three_zones, store_coded

HOUR = timedelta(hours=1)


@pytest.fixture
def drives(database, tmp_path):
    """Twelve, of which the first nine hold the only object of `photos`."""
    ids = [one.pk for one in register_three_zones(tmp_path)]
    Node.objects.update(last_seen=clock.now() + HOUR)
    arm()
    add_bucket("empty")
    store_coded(ids[:9])
    version = Version.objects.create(
        id=new_id(), bucket=add_bucket("photos"), key="k", rank=-1, is_latest=True, is_marker=False,
        is_null=False, size=1, etag="e", storage_policy="ec-6-3", last_modified=clock.now(),
    )  # fmt: skip
    segment_id = Segment.objects.get().pk
    Extent.objects.create(version=version, position=0, segment_id=segment_id, offset=0, length=1)
    return ids


@pytest.fixture
def west(drives, monkeypatch):
    """By a bucket's name, why its standby is incomplete."""
    reasons = {"photos": "", "empty": ""}
    ids = {name: str(id_) for name, id_ in Bucket.objects.values_list("name", "id")}

    async def answer(here, cells, name, **arguments):
        if name == "describe_copies":
            return {"west": {ids[bucket]: (why, True) for bucket, why in reasons.items()}}
        return {}

    monkeypatch.setattr(calls, "call_all", answer)
    feed.record_report("east", status.own_report())
    return reasons


@pytest.fixture
def check(west):
    """Runs a round in a process that started long ago."""
    with clock.use(ShiftedClock()) as shifted:
        rounds = handover.Handover()
        shifted.shift_s = handover.GRACE_S
        yield lambda: rounds.check_drives(membership.require())


def set_state(ids, state):
    Drive.objects.filter(pk__in=ids).update(state=state)


def marked():
    return Holding.objects.exclude(lacks_drives_since=None)


def affected():
    drive_loss.Detector().update()
    return {one.name for one in Bucket.objects.filter(pk__in=marked().values("pk"))}


def lose_long_ago(ids):
    set_state(ids, "gone")
    assert affected()
    marked().update(lacks_drives_since=clock.now() - HOUR)


def test_a_bucket_is_affected_while_it_cannot_be_read_or_written(drives):
    add_bucket("strict", ack="strict")
    Drive.objects.update(free_bytes=0)
    for state, count, expected in (
        ("gone", 3, set()),
        ("gone", 4, {"photos"}),
        ("removed", 4, {"photos"}),
        ("fenced", 9, set()),
        ("fenced", 10, {"strict"}),
        ("fenced", 11, {"photos", "empty", "strict"}),
        ("draining", 12, set()),
    ):
        set_state(drives, "active")
        set_state(drives[:count], state)
        assert affected() == expected, (state, count)


def test_a_loss_too_large_to_list_affects_every_bucket_of_its_policy(drives, monkeypatch):
    add_bucket("replicated", storage_policy="rep-3")
    monkeypatch.setattr(drive_loss, "MAX_EXTENTS", 1)
    set_state(drives[:4], "gone")
    assert affected() == {"photos", "empty"}


def test_nodes_without_a_recent_record_are_asked(drives, monkeypatch):
    serving = [{"uuid": str(one.uuid), "state": "serving"} for one in Drive.objects.all()]

    async def answer(self, name):
        if not serving:
            raise NodeUnreachable()
        return {"drives": serving}

    monkeypatch.setattr(HttpNode, "drives", answer)
    Node.objects.update(last_seen=clock.now() - HOUR)
    assert affected() == set()
    serving.clear()
    assert affected() == {"photos", "empty"}
    Node.objects.update(restarting_until=clock.now() + HOUR)
    assert affected() == set()


def test_a_lasting_loss_moves_the_buckets_with_standbys_and_nothing_else(drives, check):
    alone = add_bucket("alone", standby="")
    lose_long_ago(drives[:4])
    check()
    assert homes() == {"photos": "west", "empty": "west", "alone": "east"}
    assert roles.role_of(Bucket.objects.get(name="photos").id) == DIVERGED
    assert roles.role_of(alone.id) == roles.HOME
    assert membership.require().is_directory
    assert "2 buckets failed over to west" in Notice.objects.get().text


def test_a_start_and_the_return_of_the_drives_begin_the_wait_again(drives, check):
    lose_long_ago(drives[:4])
    handover.Handover().check_drives(membership.require())
    for state in ("active", "gone"):
        set_state(drives[:4], state)
        check()
    assert marked().exists()
    assert {*homes().values()} == {"east"}


def test_nothing_moves_until_an_affected_bucket_has_a_sound_standby(drives, west, check):
    west["photos"] = plan.LACKS_DRIVES
    lose_long_ago(drives[:4])
    check()
    check()
    assert {*homes().values()} == {"east"}
    assert "did not take over: photos (its cell has lost" in Notice.objects.get().text
    west["photos"] = ""
    check()
    assert {*homes().values()} == {"west"}


def test_nothing_moves_under_manual_failover(drives, check):
    lose_long_ago(drives[:4])
    AutoFailover.objects.all().delete()
    leases.follow_setting(membership.require())
    check()
    assert {*homes().values()} == {"east"}
    assert not marked().exists()


@pytest.mark.parametrize("is_armed", [True, False])
def test_a_standby_without_drives_is_incomplete_at_once(drives, is_armed):
    AutoFailover.objects.update(is_armed=is_armed)
    roles.set_role(copy := add_bucket("copy", cell="west", standby="east"), STANDBY)
    for state, reason in (("gone", plan.LACKS_DRIVES), ("active", "")):
        set_state(drives, state)
        if is_armed:
            drive_loss.Detector().update()
        assert plan.describe_copies("west")[str(copy.id)][0] == reason
        assert plan.lacks_drives(str(copy.id)) == bool(reason)


def add_standby():
    bucket = Bucket.objects.get(name="photos")
    Mirror.objects.create(bucket_id=bucket.id, cell="west", purpose="standby")


def fail_back(monkeypatch, error=None):
    """Unless it fails with `error`, west answers from this cell's drives."""

    def answer(here, cell, name, **arguments):
        if name != "lacks_drives":
            return []
        if error:
            raise error
        return plan.lacks_drives(str(arguments["bucket_id"]))

    monkeypatch.setattr(calls, "call", answer)
    placing.move_bucket("photos", "west", "operator", ignore_ties=True)


@pytest.mark.parametrize("is_armed", [True, False])
def test_a_bucket_does_not_fail_back_to_a_cell_without_drives(drives, west, monkeypatch, is_armed):
    add_standby()
    AutoFailover.objects.update(is_armed=is_armed)
    set_state(drives[:4], "removed")
    with pytest.raises(InvalidBucketState, match="west has lost too many drives"):
        fail_back(monkeypatch)
    set_state(drives, "active")
    fail_back(monkeypatch)
    assert Mirror.objects.get().purpose == "move"


def test_failing_back_needs_an_answer_unless_the_cell_is_too_old_to_give_one(west, monkeypatch):
    add_standby()
    with pytest.raises(CellUnavailable):
        fail_back(monkeypatch, CellUnavailable())
    assert Mirror.objects.get().purpose == "standby"
    fail_back(monkeypatch, OperationNotImplemented())
    assert Mirror.objects.get().purpose == "move"


@pytest.mark.parametrize("is_armed", [True, False])
def test_a_home_without_drives_keeps_its_standby(drives, is_armed):
    add_standby()
    AutoFailover.objects.update(is_armed=is_armed)
    set_state(drives[:4], "removed")
    with pytest.raises(InvalidBucketState, match="only readable copy"):
        placing.set_standby("photos", None, "operator")
    assert Mirror.objects.get().purpose == "standby"
    set_state(drives, "active")
    placing.set_standby("photos", None, "operator")
    assert Mirror.objects.get().purpose == "drop"
