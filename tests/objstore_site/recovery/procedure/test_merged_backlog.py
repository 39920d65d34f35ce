"""After a merge, queued changes and backfills fit the rules and targets that it kept."""

from uuid import uuid4

import pytest
from django.db.models import F

from buckets import control
from objstore_core.django_helpers import statements
from objstore_features.replication.models import Link, Resync, Transfer
from objstore_features.replication.transfers import backlog
from objstore_site.recovery import procedure
from tests.objstore_site.recovery.procedure.test_kept_backlog import (
    BACKLOG,
    DESTINATION,
    SELECTED,
    deliver,
    destinations,
    put,
    replicate,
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
from tests.objstore_site.recovery.procedure.test_merging import HOLD, change

BACKFILL = "SELECT backfill FROM replication_resync"


@either_way
@either_kind
def test_a_backlog_follows_an_unchanged_rule_to_its_new_destination(
    source, copy, is_own, is_remote
):
    bucket, arn = narrow_rule(source, is_remote)
    copy.fork()
    with history(copy, is_own, bucket) as same:
        put(source, same, "press/new")
    with history(copy, not is_own):
        redirect(arn)

    assert merge(copy) == ""
    assert (destinations(copy), copy.sql(BACKLOG)) == ([arn], [("press/new", "put")])


@either_way
@either_kind
def test_only_what_the_rules_match_follows_them_to_a_new_destination(
    source, copy, is_own, is_remote
):
    bucket, arn = narrow_rule(source, is_remote)
    put(source, bucket, "press/old")
    copy.fork()
    with history(copy, is_own, bucket) as same:
        for key in ("press/public/new", "press/secret", "press/sent"):
            put(source, same, key)
        deliver("press/sent")
    with history(copy, not is_own):
        replicate(bucket, arn, prefix="press/public/")
        redirect(arn)

    result = copy.recover(cause=procedure.AUTOMATIC)

    assert (destinations(copy), result.closed) == ([arn], [])
    assert copy.sql(BACKLOG) == [("press/old", "put"), ("press/public/new", "put")]
    assert copy.column(SELECTED) == ["press/old", "press/public/new"]
    assert "may not be replicated" in " ".join(result.merged.conflicts)


@either_way
@pytest.mark.parametrize("has_failed", [False, True])
def test_what_the_moving_history_has_sent_is_not_queued_for_its_new_destination(
    source, copy, is_own, has_failed
):
    bucket, arn = narrow_rule(source, is_remote=True)
    put(source, bucket, "press/secret")
    copy.fork()
    with history(copy, is_own):
        deliver("press/secret")
        replicate(bucket, arn, prefix="press/public/")
        redirect(arn)
    with history(copy, not is_own):
        Transfer.objects.update(attempted_at=F("since"))  # as a worker does after a failover
        if has_failed:
            Transfer.objects.update(attempts=backlog.FAILED_AFTER)
            backlog.set_status([Transfer.objects.get().version_id])

    merge(copy)
    copy.sql("SELECT resync_version(id, '{}') FROM version")

    assert (copy.column(SELECTED), copy.sql(BACKLOG)) == (["press/secret"], [])


@either_way
def test_a_hold_costs_the_moving_history_none_of_its_backlog(source, copy, is_own):
    bucket, arn = narrow_rule(source, is_remote=True)
    put(source, bucket, "press/old")
    copy.fork()
    with history(copy, is_own):
        replicate(bucket, arn, prefix="press/public/")
        redirect(arn)
    with history(copy, not is_own, bucket) as same:
        change(source, same, "press/old", HOLD)

    assert merge(copy) == ""
    assert copy.column(SELECTED) == ["press/old"]
    assert copy.sql(BACKLOG) == [("press/old", "put"), ("press/old", "amend")]


@either_way
@pytest.mark.parametrize("deletes", [False, True])
def test_a_new_destination_gets_no_delete_outside_its_rules(source, copy, is_own, deletes):
    bucket, arn = narrow_rule(source, is_remote=True)
    copy.fork()
    with history(copy, is_own):
        link = Link.objects.get()
        for key in ("press/secret", "press/public/gone"):
            Transfer.objects.create(link=link, action="delete", key=key, version_id=uuid4())
    with history(copy, not is_own):
        replicate(bucket, arn, prefix="press/public/", version_deletes=deletes)
        redirect(arn)

    merge(copy)

    assert copy.sql(BACKLOG) == ([("press/public/gone", "delete")] if deletes else [])


@either_way
@pytest.mark.parametrize("writes", [False, True])
def test_a_backfill_is_repeated_only_for_what_the_other_history_wrote(source, copy, is_own, writes):
    bucket, arn = narrow_rule(source, is_remote=True)
    copy.fork()
    with history(copy, is_own, bucket) as same:
        replicate(bucket, existing_objects=True)
        put(source, same, "matched")
    with history(copy, not is_own, bucket) as same:
        source.bucket("")
        if writes:
            put(source, same, "unmatched")

    assert merge(copy) == ""
    assert copy.column(BACKFILL) == ([[arn]] if writes else [])


def test_rolling_forward_requests_only_the_backfill_that_is_pending(source, copy):
    second = f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    bucket = source.bucket("Enabled")
    copy.fork()
    replicate(bucket, DESTINATION, second, existing_objects=True)
    backlog.resync(control.get(bucket.bucket).id, [second])

    assert (merge(copy), copy.column(BACKFILL)) == ("", [[second]])


@pytest.mark.parametrize("is_finished", [False, True])
def test_an_own_backfill_starts_again_for_the_journals_versions(source, copy, is_finished):
    bucket, arn = narrow_rule(source, is_remote=True)
    copy.fork()
    put(source, bucket, "unmatched")
    for is_own in (False, True):
        with history(copy, is_own):
            replicate(bucket, existing_objects=True)
            backlog.resync(control.get(bucket.bucket).id, [arn])
            token = Resync.objects.get().token
            if is_own and is_finished:
                Resync.objects.all().delete()

    merge(copy)

    assert copy.column(BACKFILL) == [[arn]]
    assert copy.column("SELECT token FROM replication_resync") != [token]


def test_a_failure_on_a_removed_link_queues_nothing_for_a_moved_one(source, copy):
    second = f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    replicate(bucket := source.bucket("Enabled"), DESTINATION, second)
    put(source, bucket, "secret")
    copy.fork()
    replicate(bucket, prefix="press/")
    deliver("secret")
    statements.rows("SELECT resync_version(id, '{}') FROM version")
    redirect(DESTINATION)
    with copy.in_copy():
        Transfer.objects.update(attempted_at=F("since"), attempts=backlog.FAILED_AFTER)
        backlog.set_status([Transfer.objects.first().version_id])

    merge(copy)
    copy.sql("SELECT resync_version(id, '{}') FROM version")

    assert (destinations(copy), copy.sql(BACKLOG)) == ([DESTINATION], [])


def test_an_older_journal_restarts_no_finished_backfill(source, copy):
    bucket, arn = narrow_rule(source, is_remote=True)
    backlog.resync(control.get(bucket.bucket).id, [arn])
    copy.fork()
    source.bucket("")
    with copy.in_copy():
        Resync.objects.all().delete()

    assert (merge(copy), copy.column(BACKFILL)) == ("", [])


@pytest.mark.parametrize("is_finished", [False, True])
def test_a_pass_of_this_database_does_not_cancel_the_journals_backfill(source, copy, is_finished):
    bucket, arn = narrow_rule(source, is_remote=True)
    bucket_id = control.get(bucket.bucket).id
    copy.fork()
    backlog.resync(bucket_id, [arn])
    with copy.in_copy():
        backlog.resync(bucket_id)
        if is_finished:
            Resync.objects.all().delete()

    merge(copy)

    assert copy.column(BACKFILL) == [[arn]]


def test_the_backlog_of_a_losing_rule_does_not_go_to_the_winners_destination(source, copy):
    bucket, arn = narrow_rule(source, is_remote=False)
    copy.fork()
    redirect(arn)
    replicate(bucket, arn)
    put(source, bucket, "secret")
    with copy.in_copy():
        replicate(bucket, arn, prefix="press/public/")
        redirect(arn)

    merge(copy)

    assert (destinations(copy), copy.sql(BACKLOG)) == ([arn], [])


@either_way
def test_a_merge_names_the_backlog_of_a_link_that_was_replaced(source, copy, is_own):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    with history(copy, is_own, bucket) as same:
        put(source, same, "unsent")
    with history(copy, not is_own):
        stop(bucket)
        replicate(bucket)

    assert f"replication verify {bucket.bucket} --repair --all" in merge(copy)
    assert destinations(copy) == [DESTINATION]
    assert copy.column("SELECT count(*) FROM replication_resync") == [1]
