"""A restore keeps later edits of replication rules, and nothing waits for a rule that is gone."""

import json

import pytest

from buckets import control
from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.replication.models import Resync
from objstore_features.replication.transfers import backlog, resync
from tests.objstore_site.recovery.procedure.test_kept_backlog import (
    BACKLOG,
    DESTINATION,
    deliver,
    destinations,
    put,
    recreate,
    replicate,
    share,
    stop,
)
from tests.objstore_site.recovery.procedure.test_merged_replication import (
    either_way,
    history,
    merge,
    narrow_rule,
    redirect,
)
from workers.handlers.replicas.replication_resync import replication_resync

STATUSES = "SELECT replication FROM version ORDER BY key"
PRESS = {"prefix": "press/"}
EDITS = {
    "removed": [PRESS],
    "narrowed": [PRESS, {"prefix": "staff/public/"}],
    "disabled": [PRESS, {"prefix": "staff/", "enabled": False}],
}


def set_rules(bucket, *rules):
    """Edit the rules of a bucket that has all their links."""
    found = [ReplicationRule(**{"destination": DESTINATION} | one) for one in rules]
    body = ReplicationConfiguration(found).dumps()
    control.put_document(control.get(bucket.bucket).id, "replication", body)


def run_passes(copy, cursor=None):
    with copy.in_copy():
        for bucket_id in list(Resync.objects.values_list("bucket_id", flat=True)):
            list(replication_resync(str(bucket_id), cursor, None))


def stop_and_settle(bucket):
    stop(bucket)
    statements.rows("SELECT resync_version(id, '{}') FROM version")


@pytest.mark.parametrize("restores_access", [False, True])
@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_of_one_of_two_rules_for_a_destination_stays(source, copy, edit, restores_access):
    replicate(bucket := source.bucket("Enabled"))
    set_rules(bucket, PRESS, {"prefix": "staff/"})
    copy.fork()
    set_rules(bucket, *EDITS[edit])

    said = copy.restore(restores_access=restores_access).kept

    with copy.in_copy(bucket) as same:
        for key in ("press/new", "staff/new"):
            put(source, same, key)
    assert [key for key, _ in copy.sql(BACKLOG)] == ["press/new"] + ["staff/new"] * restores_access
    stays = f"The replication of the bucket {bucket.bucket} stays as it is now."
    assert (stays in said) != restores_access


def test_rules_that_were_deleted_and_set_again_are_reported_once(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    stop(bucket)
    replicate(bucket, **PRESS)

    said = [one for one in copy.restore().kept if one.startswith("The replication of")]

    assert said == [f"The replication of the bucket {bucket.bucket} stays."]
    assert destinations(copy) == [DESTINATION]


def test_a_widened_rule_sends_nothing_to_a_deleted_bucket_that_returns(source, copy):
    bucket, arn = narrow_rule(source, is_remote=False)
    name = arn.rpartition(":")[2]
    copy.fork()
    recreate(name)
    replicate(bucket, arn)
    Bucket.objects.filter(name=name).delete()

    said = " ".join(copy.restore().kept)

    assert destinations(copy) == []
    assert f"loses its replication rules for {arn}" in said


def test_an_edit_for_one_destination_lets_another_follow_its_remote(source, copy):
    local = f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    replicate(bucket := source.bucket("Enabled"), DESTINATION, local)
    copy.fork()
    set_rules(bucket, {}, {"destination": local, **PRESS})
    redirect(DESTINATION)

    copy.restore()

    assert destinations(copy) == [local, DESTINATION]


def test_the_backfill_of_a_kept_rule_runs_again_and_knows_its_replicas(source, copy):
    bucket, arn = narrow_rule(source, is_remote=True)
    for key in ("sent", "unsent"):
        put(source, bucket, key)
    copy.fork()
    replicate(bucket, existing_objects=True)
    backlog.resync(bucket_id := control.get(bucket.bucket).id, [arn])
    list(replication_resync(str(bucket_id), None, None))
    deliver("sent")

    copy.restore()
    run_passes(copy)

    assert copy.sql(BACKLOG) == [("sent", "put"), ("unsent", "put")]
    assert copy.column("SELECT remote_id FROM replication_plain_replica") == ["sent"]


def test_a_restore_leaves_nothing_pending_for_deleted_rules(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    put(source, bucket, "waiting")
    copy.fork()
    stop_and_settle(bucket)

    copy.restore()
    run_passes(copy)

    assert copy.column(STATUSES) == [None]


@either_way
def test_a_merge_leaves_nothing_pending_for_deleted_rules(source, copy, is_own):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    with history(copy, is_own, bucket) as same:
        put(source, same, "waiting")
    with history(copy, not is_own):
        stop_and_settle(bucket)

    merge(copy)
    run_passes(copy)

    assert copy.column(STATUSES) == [None]


def test_a_copy_in_a_cell_keeps_what_is_pending_for_its_next_home(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    put(source, bucket, "waiting")
    copy.fork()
    stop(bucket)
    share(bucket)

    copy.restore()
    run_passes(copy)

    assert copy.column(STATUSES) == ["PENDING"]


def test_a_half_done_pass_starts_again_when_a_merge_removes_its_link(source, copy, monkeypatch):
    monkeypatch.setattr(resync, "PAGE", 1)
    bucket, arn = narrow_rule(source, is_remote=True)
    for key in ("press/a", "press/b"):
        put(source, bucket, key)
    copy.fork()
    redirect(arn)
    with copy.in_copy():
        replicate(bucket, existing_objects=True)
        backlog.resync(bucket_id := control.get(bucket.bucket).id, [arn])
        cursor = next(replication_resync(str(bucket_id), None, None)).cursor

    merge(copy)
    run_passes(copy, json.loads(json.dumps(cursor)))

    assert copy.column(STATUSES) == [None, None]
