"""A merge sends nothing where neither history did, and leaves no rule that does nothing."""

from contextlib import nullcontext

import pytest

from buckets import control
from buckets.models import Bucket
from objstore_features.replication.models import Link, Remote
from objstore_site.recovery import procedure
from objstore_site.status import features
from tests.objstore_site.recovery.procedure.test_kept_backlog import (
    BACKLOG,
    DESTINATION,
    REMOTE,
    SOURCES,
    destinations,
    of_another_tenant,
    put,
    recreate,
    replicate,
    stop,
)
from tests.objstore_site.recovery.procedure.test_repeated import AWAY, make_journal_newer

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
