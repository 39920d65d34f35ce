"""Release 0.5.0 does not tell the next home where a version was going. No guess may expose it."""

import orjson
import pytest

from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror import settings, settings_merge
from objstore_features.namespace.models import Notice
from objstore_features.replication.models import Link, Selection
from objstore_features.replication.transfers import backlog, links
from tests.objstore_features.replication.test_replication_backlog import (
    TAGGED,
    column,
    put,
    retag,
)
from tests.objstore_features.replication.test_replication_new_cell import id_of, repair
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


def merge(bucket):
    statements.rows(
        "SELECT merge_handover(v, NULL) FROM version v WHERE bucket_id = %s", id_of(bucket)
    )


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


@pytest.mark.parametrize("edited", [None, "here", "there"])
def test_a_merged_version_is_sent_only_under_its_own_rules(api, s3, versioned, targets, edited):
    link(api, versioned, (targets[0], {}))
    pass_a_minute(versioned)
    change_home(versioned, EARLIER)
    run(versioned)
    put(s3, versioned, "older")  # the trigger treats a merged version in the same way
    if edited == "here":
        link(api, versioned, (targets[0], {"prefix": "o"}))
    elif edited == "there":
        theirs = orjson.loads(orjson.dumps(settings.export(Bucket.objects.get(name=versioned))))
        sent = settings_merge.digests(theirs)
        del theirs["dormant"]["replication"]
        settings_merge.merge_settings(cell="west", theirs=theirs, sent=sent, received=None)

    merge(versioned)
    run(versioned)

    expected = ([], "FAILED", 1) if edited else (["older"], "COMPLETED", 0)
    notices = sum("replication verify" in text for text in told(versioned))
    assert (column(targets[0], "key"), status(versioned), notices) == expected
