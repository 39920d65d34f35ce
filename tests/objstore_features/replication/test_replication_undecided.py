"""Release 0.5.0 does not tell the next home where a version was going. No guess may expose it."""

from datetime import timedelta
from unittest.mock import Mock

import orjson
import pytest
from django.db.models import F

from objstore_core.base.errors import OperationAborted
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_features.namespace.mirror import items
from objstore_features.namespace.models import Holding, Notice
from objstore_features.replication.configuration import handover
from objstore_features.replication.models import Link, Resync, Selection
from objstore_features.replication.transfers import backlog, links
from storage_nodes.cluster import upgrades
from tests.objstore_features.replication.test_replication_backlog import (
    TAGGED,
    column,
    put,
    retag,
)
from tests.objstore_features.replication.test_replication_new_cell import id_of, repair
from tests.support.in_process.aws import allow
from tests.support.in_process.new_cell import EARLIER, PLACES, change_home, pass_a_minute
from tests.support.in_process.replicating import link, run, versions


@pytest.fixture
def targets(api):
    yield api.new_bucket("Enabled"), api.new_bucket("Enabled")
    Link.objects.all().delete()


@pytest.fixture
def undecided(api, s3, versioned, targets):
    """The first destination should get both versions, and the second only the newer one."""
    link(api, versioned, (targets[0], {}))
    put(s3, versioned, "older")
    link(api, versioned, *((one, {}) for one in targets))
    pass_a_minute(versioned)
    put(s3, versioned, "newer")
    change_home(versioned, EARLIER)
    run(versioned)
    return versioned


def arrived(targets):
    return [column(one, "key") for one in targets]


def status(bucket, key="older"):
    return versions(bucket).get(key=key).replication


def told(bucket):
    return [one.text for one in Notice.objects.filter(subject=bucket)]


def merge(bucket, sent):
    merging = "SELECT merge_handover(v, %s::jsonb) FROM version v WHERE bucket_id = %s"
    statements.rows(merging, orjson.dumps(sent).decode(), id_of(bucket))


def test_a_version_from_before_an_edit_waits_for_the_owner(undecided, targets):
    assert arrived(targets) == [["newer"], ["newer"]]
    assert (status(undecided), status(undecided, "newer")) == ("FAILED", "COMPLETED")
    [text] = told(undecided)
    assert f"`objstore replication verify {undecided}`" in text


def test_verify_lists_it_and_a_repair_sends_it_to_that_destination_only(undecided, targets):
    first, second = (Link.objects.get(destination__endswith=one) for one in targets)
    links.verify(second, actor="test")
    links.verify(first, actor="test", repair=True)
    run(undecided)
    second.refresh_from_db()
    assert [one["key"] for one in second.report["findings"]] == ["older"]
    assert (arrived(targets), status(undecided)) == ([["newer", "older"], ["newer"]], "FAILED")

    repair(undecided)

    assert (arrived(targets), status(undecided)) == ([["newer", "older"]] * 2, "COMPLETED")


@pytest.mark.parametrize("may_read", [False, True])
def test_a_user_repairs_it_only_with_the_right_to_read_it(api, undecided, targets, may_read):
    denied = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*"}
    user = api.new_user(allow("s3:*"), *([] if may_read else [denied]))

    user.post(f"buckets/{undecided}/replication/verify", {"repair": True}, expect=202)
    run(undecided)

    assert arrived(targets) == [["newer", "older"] if may_read else ["newer"]] * 2


def test_no_worker_of_an_earlier_release_gets_a_repair_that_it_would_skip(
    api, undecided, monkeypatch
):
    monkeypatch.setattr(upgrades, "require_on_all_hosts", Mock(side_effect=OperationAborted("old")))
    user, path = api.new_user(allow("s3:*")), f"buckets/{undecided}/replication/verify"
    jobs = Job.objects.filter(family="replication_verify", key__contains=Link.objects.first().id)

    user.post(path, {"repair": True}, expect=409)
    assert not jobs.exists()

    Holding.objects.filter(pk=id_of(undecided)).delete()
    user.post(path, {"repair": True}, expect=202)
    assert jobs.get().key.endswith(":repair")


@pytest.mark.parametrize("place", PLACES)
def test_it_stays_undecided_through_passes_amends_and_moves(s3, undecided, targets, place):
    backlog.resync(id_of(undecided))
    run(undecided)
    change_home(undecided, place)
    s3.put_object_tagging(Bucket=undecided, Key="older", Tagging={"TagSet": []})
    run(undecided)
    assert (arrived(targets), status(undecided)) == ([["newer"], ["newer"]], "FAILED")

    repair(undecided)

    assert arrived(targets) == [["newer", "older"]] * 2


def test_a_repair_does_not_send_it_to_a_later_destination(api, undecided, targets):
    later = api.new_bucket("Enabled")
    link(api, undecided, (later, {}))
    run(undecided)

    repair(undecided)

    assert (column(later, "key"), status(undecided)) == ([], None)
    assert not Selection.objects.filter(version_id=versions(undecided).get(key="older").id).exists()


def test_a_rule_that_has_just_replaced_another_gets_nothing(api, s3, versioned, targets):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned, "older")
    link(api, versioned, (targets[1], {}))
    change_home(versioned, EARLIER)

    run(versioned)

    assert (arrived(targets), status(versioned)) == ([[], []], "FAILED")


def test_new_tags_do_not_choose_another_destination(api, s3, versioned, targets):
    link(api, versioned, (targets[0], TAGGED), (targets[1], {"tags": {"t": "2"}}))
    pass_a_minute(versioned)
    put(s3, versioned, Tagging="t=1")
    retag(s3, versioned, "2")
    change_home(versioned, EARLIER)

    run(versioned)

    assert (arrived(targets), status(versioned, "k")) == ([[], []], "FAILED")


def test_a_rule_for_existing_objects_needs_no_decision(api, s3, versioned, targets):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned, "older")
    link(api, versioned, (targets[0], {"existing_objects": True}))
    change_home(versioned, EARLIER)

    run(versioned)

    assert (arrived(targets), told(versioned)) == ([["older"], []], [])


@pytest.mark.parametrize("existing_objects", [False, True])
def test_a_merged_version_is_not_sent_by_guess(api, s3, versioned, targets, existing_objects):
    link(api, versioned, (targets[0], {"existing_objects": existing_objects}))
    change_home(versioned, EARLIER)
    run(versioned)
    put(s3, versioned, "older")  # the trigger treats a merged version in the same way

    merge(versioned, None)
    run(versioned)

    waits = not existing_objects
    assert column(targets[0], "key") == ["older"] * existing_objects
    assert (status(versioned), len(told(versioned))) == ("FAILED" if waits else "COMPLETED", waits)


def test_a_merge_keeps_what_the_other_copy_left_undecided(api, s3, versioned, targets):
    link(api, versioned, *((one, {}) for one in targets))
    change_home(versioned, EARLIER)
    Holding.objects.filter(pk=id_of(versioned)).update(epoch=1)
    run(versioned)
    put(s3, versioned, "older")
    first = Link.objects.get(destination__endswith=targets[0])
    mark = statements.one("SELECT undecided_id(%s)::text", first.id)

    merge(versioned, {mark: {"is_selected": True}})
    repair(versioned)

    assert arrived(targets) == [["older"], []]


def merge_unselected(bucket, place, *, is_older, paused_since=None):
    """As if the version "older" arrived by a merge once the new home's first pass had ended."""
    change_home(bucket, place)
    Job.objects.filter(family="replication_resync").delete()
    Resync.objects.all().delete()
    Link.objects.update(is_tracked=True)
    if not is_older:
        versions(bucket).update(last_modified=F("last_modified") + timedelta(minutes=1))
    holdings = Holding.objects.filter(pk=id_of(bucket))
    if paused_since is not None:
        holdings.update(replication_paused={"arn": paused_since})
    [row] = items.versions(id_of(bucket), [versions(bucket).get().id]).values()
    handover.mark_missed(id_of(bucket), [row])
    holdings.update(epoch=1, replication_paused=None)
    merge(bucket, row.get("destinations"))
    run(bucket)


@pytest.mark.parametrize(
    ("place", "paused_since", "existing_objects", "is_older", "expected"),
    [
        ("copy", None, False, True, None),
        ("copy", None, False, False, None),
        ("copy", None, True, False, None),
        ("copy", None, True, True, "COMPLETED"),
        ("copy", 1, False, True, "FAILED"),
        ("copy", 1, True, False, "COMPLETED"),
        ("copy", 2**32, False, True, None),
        (EARLIER, None, False, False, "FAILED"),
    ],
)
def test_a_merged_version_without_a_status(
    api, s3, versioned, targets, place, paused_since, existing_objects, is_older, expected
):
    put(s3, versioned, "older")
    link(api, versioned, (targets[0], {"existing_objects": existing_objects}))

    merge_unselected(versioned, place, is_older=is_older, paused_since=paused_since)

    assert (status(versioned), len(told(versioned))) == (expected, expected == "FAILED")
    assert column(targets[0], "key") == ["older"] * (expected == "COMPLETED")
