"""A restore keeps later edits of replication rules, and nothing waits for a rule that is gone."""

import json

import pytest

from buckets import control
from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.replication.models import Link, Resync, Transfer
from objstore_features.replication.transfers import backlog, resync
from objstore_site.recovery.staging import Staged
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
    either_kind,
    either_way,
    history,
    merge,
    narrow_rule,
    redirect,
)
from workers.handlers.replicas.replication_resync import replication_resync

STATUSES = "SELECT replication FROM version ORDER BY key"
QUEUED = "SELECT version_id FROM replication_transfer WHERE action = 'put' ORDER BY id"
LATER_REPLICAS = """
INSERT INTO later.version SELECT replica.* FROM later.version t, jsonb_populate_record(
    t, jsonb_build_object('id', replica_alias(%s, t.id), 'bucket_id', %s::uuid)) replica
 WHERE t.key = 'old'
"""
QUEUE_LATEST = """
SELECT queue_transfer(l.id, %s, v, false) FROM replication_link l, version v WHERE v.is_latest
"""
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


def erase(source, bucket, key):
    version = statements.one("SELECT id FROM version WHERE key = %s", key)
    source.do(bucket, "delete", key, version.hex)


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


def backfill(bucket, *, is_finished=True):
    """Replicate all of the bucket, as a request would."""
    replicate(bucket, existing_objects=True)
    backlog.resync(bucket_id := control.get(bucket.bucket).id, [DESTINATION])
    if is_finished:
        list(replication_resync(str(bucket_id), None, None))


@pytest.mark.parametrize("earlier", ["narrower", "narrower with a backfill", "deleted"])
def test_a_kept_rule_sends_what_it_selected_and_no_version_that_returns(source, copy, earlier):
    replicate(bucket := source.bucket("Enabled"), existing_objects=True, **PRESS)
    for key in ("secret", "sent", "unsent"):
        put(source, bucket, key)
    if earlier == "narrower with a backfill":
        backlog.resync(control.get(bucket.bucket).id, [DESTINATION])
    copy.fork()
    erase(source, bucket, "secret")
    if earlier == "deleted":
        stop(bucket)
    backfill(bucket)
    deliver("sent")

    said = " ".join(copy.restore().kept)
    run_passes(copy)

    assert copy.sql(BACKLOG) == [("unsent", "put")]
    assert copy.column(STATUSES) == [None, "COMPLETED", "PENDING"]
    assert copy.column("SELECT remote_id FROM replication_plain_replica") == ["sent"]
    assert "has not been replicated" not in said


def test_the_restore_names_a_returning_version_whose_backfill_it_cancels(source, copy):
    put(source, bucket := source.bucket("Enabled"), "returns")
    backfill(bucket, is_finished=False)
    copy.fork()
    erase(source, bucket, "returns")
    set_rules(bucket, {"existing_objects": True}, PRESS)

    assert f"replication verify {bucket.bucket} --repair" in " ".join(copy.restore().kept)


@pytest.mark.parametrize("is_shared", [False, True])
def test_only_what_a_local_destination_loses_is_sent_again(source, copy, monkeypatch, is_shared):
    local = source.bucket("Enabled")
    replicate(bucket := source.bucket("Enabled"), local.bucket, **PRESS)
    for key in ("old", "old", "replica deleted"):
        put(source, bucket, key)
    copy.fork()
    replicate(bucket, local.bucket, existing_objects=True)
    backlog.resync(bucket_id := control.get(bucket.bucket).id, [f"arn:aws:s3:::{local.bucket}"])
    list(replication_resync(str(bucket_id), None, None))
    sent = statements.rows(QUEUED)
    Transfer.objects.all().delete()
    backlog.set_status([version for (version,) in sent])
    if is_shared:
        share(bucket)
    run_file = Staged.run_file

    def with_replicas(stage, name):
        if name == "replication_protect.sql":
            stage.run(LATER_REPLICAS, *[control.get(local.bucket).id] * 2)
        run_file(stage, name)

    monkeypatch.setattr(Staged, "run_file", with_replicas)

    copy.restore()

    assert copy.sql(QUEUED) == sent[:2]


def test_the_restore_names_a_returning_version_whose_link_was_replaced(source, copy):
    backfill(bucket := source.bucket("Enabled"))
    put(source, bucket, "waiting")
    copy.fork()
    stop(bucket)
    backfill(bucket)
    erase(source, bucket, "waiting")

    said = " ".join(copy.restore().kept)

    assert f"replication verify {bucket.bucket} --repair --all" in said


def test_a_version_that_a_later_backfill_hid_at_a_plain_server_is_sent_again(source, copy):
    put(source, bucket := source.bucket("Enabled"), "k")
    replicate(bucket)
    put(source, bucket, "k")
    deliver("k")
    copy.fork()
    backfill(bucket)
    deliver("k")
    statements.rows(QUEUE_LATEST, "reorder")

    copy.restore()

    assert copy.sql(BACKLOG) == [("k", "reorder")]


def test_a_waiting_amend_does_not_stand_for_a_later_backfill(source, copy):
    bucket, _ = narrow_rule(source, is_remote=True)
    put(source, bucket, "old")
    statements.rows(QUEUE_LATEST, "amend")
    copy.fork()
    backfill(bucket)

    copy.restore()

    assert copy.sql(BACKLOG) == [("old", "amend"), ("old", "put")]


@either_kind
def test_a_later_link_deletes_no_replica(source, copy, is_remote):
    bucket, arn = narrow_rule(source, is_remote)
    replicate(bucket, arn)
    put(source, bucket, "returns")
    copy.fork()
    stop(bucket)
    replicate(bucket, arn, version_deletes=True)
    put(source, bucket, "stays deleted")
    for key in ("returns", "stays deleted"):
        erase(source, bucket, key)

    copy.restore()

    deletes = copy.column("SELECT key FROM replication_transfer WHERE action = 'delete'")
    assert deletes == []


def test_the_backlog_of_rules_that_were_set_again_stays(source, copy):
    backfill(bucket := source.bucket("Enabled"))
    put(source, bucket, "waiting")
    copy.fork()
    stop(bucket)
    backfill(bucket)

    copy.restore()
    run_passes(copy)

    assert (copy.sql(BACKLOG), copy.column(STATUSES)) == ([("waiting", "put")], ["PENDING"])


def test_the_restore_names_a_bucket_whose_later_backfill_was_unfinished(source, copy):
    bucket, _ = narrow_rule(source, is_remote=True)
    put(source, bucket, "old")
    copy.fork()
    backfill(bucket, is_finished=False)

    said = " ".join(copy.restore().kept)
    run_passes(copy)

    assert copy.sql(BACKLOG) == []
    assert f"replication verify {bucket.bucket} --repair --all" in said


@pytest.mark.parametrize("is_widened", [False, True])
def test_an_untracked_link_stays_so_unless_it_would_backfill_more(source, copy, is_widened):
    bucket, _ = narrow_rule(source, is_remote=True)
    Link.objects.update(is_tracked=False)
    copy.fork()
    Link.objects.update(is_tracked=True)
    replicate(bucket, existing_objects=is_widened)

    copy.restore()

    assert copy.column("SELECT is_tracked FROM replication_link") == ([] if is_widened else [False])


def test_a_later_rule_goes_with_the_versioning_of_its_destination(source, copy):
    name = source.bucket("").bucket
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    control.set_versioning(control.get(name).id, "Enabled")
    replicate(bucket, DESTINATION, name, **PRESS)

    said = " ".join(copy.restore().kept)

    assert destinations(copy) == [DESTINATION]
    assert f"loses its replication rules for arn:aws:s3:::{name}" in said
    assert f"The replication of the bucket {bucket.bucket} stays as it is now." in said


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


def test_a_merge_leaves_nothing_pending_at_a_fenced_home(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    with copy.in_copy(bucket) as same:
        put(source, same, "waiting")
        control.put_document(control.get(bucket.bucket).id, "cell_role", "fenced")
    stop_and_settle(bucket)

    merge(copy)
    run_passes(copy)

    assert copy.column(STATUSES) == [None]


def test_a_merge_repeats_the_pass_if_both_histories_deleted_the_rules(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    bucket_id = control.get(bucket.bucket).id
    copy.fork()
    with copy.in_copy():
        stop(bucket)
        backlog.resync(bucket_id)
    run_passes(copy)
    put(source, bucket, "waiting")
    stop(bucket)
    backlog.resync(bucket_id)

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
