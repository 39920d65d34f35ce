"""A merge sends nothing where neither history did, and leaves no rule that does nothing."""

from contextlib import nullcontext
from uuid import uuid4

import pytest
from django.db.models import F

from buckets import control
from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.replication.models import Link, Remote, Resync, Transfer
from objstore_features.replication.transfers import backlog
from objstore_site.recovery import procedure
from objstore_site.status import features
from tests.objstore_site.recovery.procedure.test_kept_backlog import (
    BACKLOG,
    DESTINATION,
    REMOTE,
    SELECTED,
    SOURCES,
    deliver,
    destinations,
    of_another_tenant,
    put,
    recreate,
    replicate,
    stop,
)
from tests.objstore_site.recovery.procedure.test_merging import HOLD, change
from tests.objstore_site.recovery.procedure.test_repeated import AWAY, make_journal_newer

BACKFILL = "SELECT backfill FROM replication_resync"
LOSES = "loses its replication rules"
either_way = pytest.mark.parametrize("is_own", [False, True])
either_kind = pytest.mark.parametrize("is_remote", [False, True])


def history(copy, is_own, bucket=None):
    return copy.in_copy(bucket) if is_own else nullcontext(bucket)


def narrow_rule(source, is_remote):
    """A bucket that replicates `press/`, and the destination's ARN."""
    arn = DESTINATION if is_remote else f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    replicate(bucket := source.bucket("Enabled"), arn, prefix="press/")
    return bucket, arn


def redirect(arn, endpoint="https://new.example"):
    if arn == DESTINATION:
        Remote.objects.update(endpoint=endpoint)
    else:
        recreate(arn.rpartition(":")[2])


def merge(copy, **plan):
    return " ".join(copy.recover(**plan).merged.conflicts)


@pytest.mark.parametrize("has_namesake", [False, True])
def test_a_merged_rule_sends_nothing_to_the_other_historys_bucket(source, copy, has_namesake):
    bucket = source.bucket("Enabled")
    tenant = control.get(bucket.bucket).tenant_id
    copy.fork()
    control.create(tenant, "copies", region="us-east-1")
    replicate(bucket, "copies")
    put(source, bucket, "secret")
    with copy.in_copy():
        control.create(tenant, "copies" if has_namesake else "other", region="us-east-1")

    said = " ".join(copy.recover().merged.conflicts)

    assert destinations(copy) == ([] if has_namesake else ["arn:aws:s3:::copies"])
    assert copy.sql(BACKLOG) == ([] if has_namesake else [("secret", "put")])
    assert ("loses its replication rules" in said) == has_namesake


def test_an_own_rule_sends_nothing_to_a_merged_bucket_of_the_same_name(source, copy):
    bucket = source.bucket("Enabled")
    tenant = control.get(bucket.bucket).tenant_id
    control.create(tenant, "copies", region="us-east-1")
    copy.fork()
    Bucket.objects.filter(name="copies").delete()
    control.create(tenant, "copies", region="us-east-1")
    with copy.in_copy():
        replicate(bucket, "copies")

    copy.recover()

    assert destinations(copy) == []


@either_way
@either_kind
def test_a_wider_rule_does_not_follow_the_other_historys_destination(
    source, copy, is_own, is_remote
):
    bucket, arn = narrow_rule(source, is_remote)
    copy.fork()
    with history(copy, is_own):
        replicate(bucket, arn)
    with history(copy, not is_own):
        redirect(arn)

    assert f"{LOSES} for {arn}" in merge(copy)
    assert destinations(copy) == []


@either_way
def test_a_new_rule_does_not_follow_the_other_historys_endpoint(source, copy, is_own):
    Remote.objects.create(name="west", **REMOTE)
    bucket = source.bucket("Enabled")
    copy.fork()
    with history(copy, is_own):
        replicate(bucket)
    with history(copy, not is_own):
        redirect(DESTINATION)

    assert LOSES in merge(copy)
    assert destinations(copy) == []


@either_way
@either_kind
def test_the_changes_of_one_history_remove_nothing(source, copy, is_own, is_remote):
    bucket, arn = narrow_rule(source, is_remote)
    put(source, bucket, "press/old")
    copy.fork()
    with history(copy, is_own, bucket) as same:
        redirect(arn)
        replicate(bucket, arn)
        put(source, same, "new")
    source.bucket("")  # without news in the journal, nothing is merged

    assert merge(copy) == ""
    assert destinations(copy) == [arn]
    assert copy.sql(BACKLOG) == [("press/old", "put"), ("new", "put")]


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
def test_a_rule_for_another_destination_is_no_change_of_this_one(source, copy, is_own):
    second = f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    with history(copy, is_own):
        replicate(bucket, second, DESTINATION)
    with history(copy, not is_own):
        redirect(DESTINATION)

    assert merge(copy) == ""
    assert destinations(copy) == [second, DESTINATION]


def test_another_spelling_of_an_endpoint_is_no_move(source, copy):
    bucket, arn = narrow_rule(source, is_remote=True)
    copy.fork()
    replicate(bucket)
    with copy.in_copy():
        redirect(arn, "https://west.example:443")

    assert (merge(copy), destinations(copy)) == ("", [arn])


def test_a_workers_note_on_a_link_does_not_keep_it(source, copy):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    stop(bucket)
    Remote.objects.all().delete()
    replicate(bucket)
    put(source, bucket, "unsent")
    with copy.in_copy():
        Link.objects.update(history="probed")

    assert (merge(copy), destinations(copy)) == ("", [DESTINATION])
    assert copy.sql(BACKLOG) == [("unsent", "put")]


@either_way
def test_a_deleted_bucket_that_stays_loses_its_rules_but_is_not_closed(source, copy, is_own):
    replicate(bucket := source.bucket("Enabled"))
    copy.fork()
    with history(copy, is_own):
        control.delete(control.get(bucket.bucket).id)
    with history(copy, not is_own, bucket) as same:
        put(source, same, "new")

    result = copy.recover(cause=procedure.AUTOMATIC)

    assert (destinations(copy), result.closed) == ([], [])
    assert LOSES in " ".join(result.merged.conflicts)


def test_a_rule_whose_destination_was_deleted_finds_no_namesake(source, copy):
    bucket = source.bucket("Enabled")
    tenant = control.get(bucket.bucket).tenant_id
    copy.fork()
    control.create(tenant, "copies", region="us-east-1")
    replicate(bucket, "copies")
    Bucket.objects.filter(name="copies").delete()
    with copy.in_copy():
        control.create(tenant, "copies", region="us-east-1")

    assert LOSES in merge(copy)
    assert destinations(copy) == []


@either_way
@pytest.mark.parametrize("edit", ["adds", "removes"])
def test_rules_and_links_agree_after_both_histories_edited_them(source, copy, is_own, edit):
    second = f"arn:aws:s3:::{source.bucket('Enabled').bucket}"
    before, after = [DESTINATION], [DESTINATION, second]
    if edit == "removes":
        before, after = after, before
    replicate(bucket := source.bucket("Enabled"), *before)
    copy.fork()
    with history(copy, is_own):
        replicate(bucket, *after)
    with history(copy, not is_own):
        replicate(bucket, *before, prefix="press/")

    merge(copy)

    assert destinations(copy) == (sorted(after) if is_own else [DESTINATION])


def test_a_rule_goes_with_the_journals_remote_of_the_same_name(source, copy):
    bucket = source.bucket("Enabled")
    copy.fork()
    replicate(bucket)
    with copy.in_copy():
        Remote.objects.create(name="west", **REMOTE)

    assert LOSES in merge(copy)
    assert destinations(copy) == []


def test_two_tenants_do_not_end_up_with_one_remote_bucket(source, copy):
    Remote.objects.create(name="west", **REMOTE)
    own, other = source.bucket("Enabled"), of_another_tenant(source)
    copy.fork()
    replicate(other)
    with copy.in_copy():
        replicate(own)

    assert f"{other.bucket} {LOSES}" in merge(copy)
    assert (destinations(copy), copy.column(SOURCES)) == ([DESTINATION], [own.bucket])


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


def test_an_automatic_merge_closes_a_bucket_that_loses_a_rule(source, copy):
    bucket, arn = narrow_rule(source, is_remote=True)
    copy.fork()
    replicate(bucket)
    with copy.in_copy():
        redirect(arn)

    [closed] = copy.recover(cause=procedure.AUTOMATIC).closed

    assert f"The bucket {bucket.bucket} is closed" in closed
    assert LOSES in closed


@either_way
def test_a_second_merge_brings_no_removed_rule_back_and_closes_nothing(source, copy, is_own):
    bucket, arn = narrow_rule(source, is_remote=True)
    copy.fork(recovered=True)
    with history(copy, is_own):
        replicate(bucket)
    with history(copy, not is_own):
        redirect(arn)
    make_journal_newer(copy)
    assert LOSES in merge(copy, without=AWAY)
    make_journal_newer(copy)
    put(source, bucket, "press/new")

    result = copy.recover(cause=procedure.AUTOMATIC)

    assert (destinations(copy), copy.sql(BACKLOG), result.closed) == ([], [], [])


def test_status_names_a_rule_that_an_earlier_release_left_without_its_link(source):
    def stalled():
        return [one.problem for one in features.problems() if one.code == "replication-stalled"]

    second = source.bucket("Enabled").bucket
    replicate(bucket := source.bucket("Enabled"), DESTINATION, second)
    assert stalled() == []

    Link.objects.filter(destination=DESTINATION).delete()

    assert stalled() == [f"The rules of {bucket.bucket} for {DESTINATION} send nothing."]
