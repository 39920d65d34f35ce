"""After a move or a failover, the links are new, and infer what each version is due."""

import json
import time
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from buckets import control
from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.configuration.replication_scopes import MAX_ENDED, Scope
from buckets.models import Bucket
from objstore_core.jobs.catalogue import REPLICATION_VERIFY
from objstore_core.jobs.enqueue import enqueue
from objstore_features.namespace.mirror import settings
from objstore_features.replication.models import Link, Selection
from objstore_features.replication.transfers import backlog, links
from objstore_features.replication.transfers.scopes import link_starts
from tests.objstore_features.replication.test_replication_backlog import (
    TAGGED,
    column,
    put,
    retag,
)
from tests.support.in_process.replicating import link, run

either_home = pytest.mark.parametrize("is_former", [False, True])
ARN = "arn:aws:s3:::copy"


@pytest.fixture
def targets(api):
    yield api.new_bucket("Enabled"), api.new_bucket("Enabled")
    Link.objects.all().delete()


def relink(is_former=False):
    """A former home still has the selections of the links that it had before."""
    for one in list(Link.objects.all()):
        one.delete()
        Link.objects.create(bucket_id=one.bucket_id, destination=one.destination, is_tracked=False)
        backlog.resync(one.bucket_id)
    if not is_former:
        Selection.objects.all().delete()


def postpone_last_edit(bucket):
    """Scopes count in seconds, and a test writes its objects and edits its rules within one."""
    bucket_id = control.get(bucket).id
    rules = backlog.rules_of(bucket_id)
    *older, last = rules.scopes
    rules = replace(rules, scopes=[*older, replace(last, since=last.since and last.since + 60)])
    control.put_document(bucket_id, "replication", rules.dumps())


def repair(bucket, **options):
    for one in Link.objects.all():
        links.verify(one, actor="test", repair=True, **options)
    run(bucket)


@either_home
@pytest.mark.parametrize("is_retagged", [False, True])
def test_what_was_waiting_is_sent(api, s3, versioned, targets, is_retagged, is_former):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    relink(is_former)
    if is_retagged:
        retag(s3, versioned, "1")

    run(versioned)

    assert column(targets[0], "key") == ["k"]
    assert column(versioned, "replication") == ["COMPLETED"]


@either_home
def test_a_retagged_version_reaches_no_other_tags_destination(
    api, s3, versioned, targets, is_former
):
    link(api, versioned, (targets[0], TAGGED), (targets[1], {"tags": {"t": "2"}}))
    for key in ("k", "unchanged"):
        put(s3, versioned, key, Tagging="t=1")
    retag(s3, versioned, "3")
    relink(is_former)

    run(versioned)

    assert [column(one, "key") for one in targets] == [["unchanged"], []]


@pytest.mark.parametrize("edit", ["added", "widened"])
def test_a_later_rule_gets_no_older_version(api, s3, versioned, targets, edit):
    narrow = [(targets[1], {"prefix": "press/"})] if edit == "widened" else []
    link(api, versioned, (targets[0], {}), *narrow)
    put(s3, versioned, "sent")
    run(versioned)
    for key in ("press/waiting", "waiting"):
        put(s3, versioned, key)
    link(api, versioned, (targets[0], {}), (targets[1], {}))
    postpone_last_edit(versioned)
    relink()

    run(versioned)
    repair(versioned)

    assert column(targets[0], "key") == ["press/waiting", "sent", "waiting"]
    assert column(targets[1], "key") == (["press/waiting"] if narrow else [])


def test_a_version_that_is_retagged_for_a_later_rule_is_still_sent(api, s3, versioned, targets):
    rules = [(targets[0], {}), (targets[1], TAGGED)]
    link(api, versioned, *rules)
    put(s3, versioned, Tagging="t=1")
    link(api, versioned, *rules, (targets[1], {"tags": {"t": "2"}}))
    postpone_last_edit(versioned)
    retag(s3, versioned, "2")
    relink()

    run(versioned)

    assert [column(one, "key") for one in targets] == [["k"], ["k"]]


@pytest.mark.parametrize("since", [None, datetime(2020, 1, 1, tzinfo=UTC)])
def test_older_versions_that_a_repair_sent_stay_selected(api, s3, versioned, targets, since):
    put(s3, versioned, "old")
    link(api, versioned, (targets[0], {}))
    postpone_last_edit(versioned)
    repair(versioned, everything=True, since=since)
    relink()

    run(versioned)

    assert (column(targets[0], "key"), Selection.objects.count()) == (["old"], 1)


@pytest.mark.parametrize("occasion", ["edit", "mirror"])
@pytest.mark.parametrize("was_repaired", [False, True])
def test_rules_of_an_earlier_release_count_from_their_links(
    api, s3, versioned, targets, was_repaired, occasion
):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned, "old")
    run(versioned)
    time.sleep(1.1)  # scopes count in seconds
    link(api, versioned, *(both := [(one, {}) for one in targets]))
    put(s3, versioned, "new")
    repair(versioned, everything=was_repaired)
    bucket = Bucket.objects.get(name=versioned)
    unscoped = replace(backlog.rules_of(bucket.id), scopes=None)
    control.put_document(bucket.id, "replication", unscoped.dumps())
    if occasion == "edit":
        link(api, versioned, *both)
    else:
        settings.record_scopes(bucket, link_starts(bucket.id))
    relink()

    run(versioned)
    repair(versioned)

    assert column(targets[1], "key") == ["new"] + ["old"] * was_repaired
    assert Selection.objects.count() == 3 + was_repaired


@pytest.mark.parametrize("mode", ["compare", "repair"])
def test_a_repair_of_all_versions_leaves_only_its_own_link_undated(api, versioned, targets, mode):
    link(api, versioned, *((one, {}) for one in targets))
    first, second = Link.objects.all()
    unscoped = replace(backlog.rules_of(first.bucket_id), scopes=None)
    control.put_document(first.bucket_id, "replication", unscoped.dumps())
    enqueue(REPLICATION_VERIFY, f"{first.id}:{mode}:all")

    starts = link_starts(first.bucket_id)

    assert (starts[first.destination] is None) == (mode == "repair")
    assert starts[second.destination] == pytest.approx(time.time(), abs=600)


def edited(before, now, *rules):
    after = ReplicationConfiguration([ReplicationRule(destination=ARN, **one) for one in rules])
    stored = replace(after, scopes=after.scopes_after(before, now)).dumps()
    return ReplicationConfiguration.loads(stored)


def test_scopes_record_when_each_filter_applied():
    rules = edited(None, 10, {"prefix": "a/"}, {"prefix": "b/"})
    rules = edited(rules, 20, {"prefix": "a/"}, {"prefix": "b/", "enabled": False})
    rules = edited(rules, 30, {"prefix": "a/"}, {"prefix": "b/", "existing_objects": True})

    entry = {"destination": ARN, "tags": {}}
    assert json.loads(rules.dumps())["scopes"] == [
        entry | {"prefix": "b/", "since": 10, "until": 20},
        entry | {"prefix": "a/", "since": 10, "until": None},
        entry | {"prefix": "b/", "since": None, "until": None},
    ]


def test_rules_without_scopes_have_always_applied():
    earlier = ReplicationConfiguration([ReplicationRule(destination=ARN, prefix="a/")])

    assert "scopes" not in json.loads(earlier.dumps())
    assert edited(earlier, 10, {"prefix": "a/"}, {"prefix": "b/"}).scopes == [
        Scope(ARN, "a/", {}),
        Scope(ARN, "b/", {}, since=10),
    ]


def test_the_oldest_scopes_that_ended_are_merged():
    rules = edited(None, 10, {"prefix": "old/a"})
    rules = edited(rules, 20, {"prefix": "old/b", "tags": {"t": "1"}})
    rules = edited(rules, 30, *({"prefix": f"{n}/"} for n in range(MAX_ENDED)))

    scopes = edited(rules, 40, {"enabled": False}).scopes

    assert scopes == [
        Scope(ARN, "old/", {}, 10, 30),
        *(Scope(ARN, f"{n}/", {}, 30, 40) for n in range(MAX_ENDED)),
    ]
