"""After a move or a failover, each version still goes to its own destinations, and to no others."""

from unittest.mock import AsyncMock, Mock

import orjson
import pytest

from buckets import directory
from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.namespace.directory import claims
from objstore_features.namespace.mirror import settings
from objstore_features.namespace.models import Holding
from objstore_features.replication.errors import Refused
from objstore_features.replication.models import Handover, Link, Selection, Transfer
from objstore_features.replication.sending.sender import Sender
from objstore_features.replication.targets.local import LocalTarget
from objstore_features.replication.transfers import backlog, links
from tests.objstore_features.replication.test_replication_backlog import (
    TAGGED,
    column,
    put,
    retag,
)
from tests.support.in_process.new_cell import (
    EARLIER,
    PLACES,
    change_home,
    close,
    pass_a_minute,
    reopen,
)
from tests.support.in_process.replicating import DELETES, link, run, versions
from tests.support.repository import REPOSITORY

each_place = pytest.mark.parametrize("place", PLACES)
also_earlier = pytest.mark.parametrize("place", [*PLACES, EARLIER])


@pytest.fixture
def targets(api):
    yield api.new_bucket("Enabled"), api.new_bucket("Enabled")
    Link.objects.all().delete()


def repair(bucket, **options):
    for one in Link.objects.all():
        links.verify(one, actor="test", repair=True, **options)
    run(bucket)


def id_of(bucket):
    return Bucket.objects.get(name=bucket).id


def held(bucket):
    return Handover.objects.filter(bucket_id=id_of(bucket))


@also_earlier
@pytest.mark.parametrize("is_retagged", [False, True])
def test_what_was_waiting_is_sent(api, s3, versioned, targets, is_retagged, place):
    link(api, versioned, (targets[0], {}))
    pass_a_minute(versioned)
    put(s3, versioned)
    change_home(versioned, place)
    if is_retagged:
        retag(s3, versioned, "1")

    run(versioned)

    assert column(targets[0], "tags") == [{"t": "1"} if is_retagged else {}]
    assert column(versioned, "replication") == ["COMPLETED"]
    assert not held(versioned).exists()


@also_earlier
def test_a_retagged_version_reaches_no_other_tags_destination(api, s3, versioned, targets, place):
    link(api, versioned, (targets[0], TAGGED), (targets[1], {"tags": {"t": "2"}}))
    pass_a_minute(versioned)
    for key in ("k", "unchanged"):
        put(s3, versioned, key, Tagging="t=1")
    retag(s3, versioned, "3")
    change_home(versioned, place)

    run(versioned)

    arrived = ["unchanged"] if place == EARLIER else ["k", "unchanged"]
    assert [column(one, "key") for one in targets] == [arrived, []]


@each_place
@pytest.mark.parametrize("edit", ["added", "widened"])
def test_a_later_rule_gets_no_older_version(api, s3, versioned, targets, edit, place):
    narrow = [(targets[1], {"prefix": "press/"})] if edit == "widened" else []
    link(api, versioned, (targets[0], {}), *narrow)
    put(s3, versioned, "sent")
    run(versioned)
    for key in ("press/waiting", "waiting"):
        put(s3, versioned, key)
    link(api, versioned, (targets[0], {}), (targets[1], {}))
    for _ in range(2):  # the second time, before the first pass
        change_home(versioned, place)

    run(versioned)
    repair(versioned)

    assert column(targets[0], "key") == ["press/waiting", "sent", "waiting"]
    assert column(targets[1], "key") == (["press/waiting"] if narrow else [])


@also_earlier
def test_a_rule_gets_nothing_of_the_one_that_it_replaced(api, s3, versioned, targets, place):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned, "sent")
    run(versioned)
    put(s3, versioned, "waiting")
    link(api, versioned, (targets[1], {}))
    if place == EARLIER:
        run(versioned)
    change_home(versioned, place)

    run(versioned)
    repair(versioned)

    assert column(targets[1], "key") == []
    assert column(versioned, "replication") == ["COMPLETED", None]


@each_place
def test_nothing_stays_pending_if_the_rules_had_just_been_removed(
    api, s3, versioned, targets, place
):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    s3.delete_bucket_replication(Bucket=versioned)
    if place == "copy":  # requests and jobs stay behind
        statements.changed("DELETE FROM replication_resync")
        statements.changed("DELETE FROM job WHERE family = 'replication_resync'")
    change_home(versioned, place)

    run(versioned)

    assert (column(versioned, "replication"), held(versioned).count()) == ([None], 0)


@each_place
def test_changes_follow_a_version_that_no_rule_matches_any_more(api, s3, versioned, targets, place):
    link(api, versioned, (targets[0], TAGGED))
    put(s3, versioned, Tagging="t=1")
    run(versioned)
    retag(s3, versioned, "2")
    change_home(versioned, place)
    run(versioned)
    assert column(targets[0], "tags") == [{"t": "2"}]

    retag(s3, versioned, "3")
    run(versioned)

    assert column(targets[0], "tags") == [{"t": "3"}]


@also_earlier
def test_an_unfinished_backfill_is_finished(api, s3, versioned, targets, place):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    run(versioned)
    link(api, versioned, (targets[0], {}), (targets[1], {"existing_objects": True}))
    statements.changed("DELETE FROM replication_resync")
    change_home(versioned, place)

    run(versioned)

    assert [column(one, "key") for one in targets] == [["k"], ["k"]]


@each_place
def test_older_versions_that_a_repair_has_queued_are_sent(api, s3, versioned, targets, place):
    put(s3, versioned, "old")
    link(api, versioned, (targets[0], {}))
    links.verify(Link.objects.get(), actor="test", repair=True, everything=True)
    run()
    change_home(versioned, place)

    run(versioned)

    assert column(targets[0], "key") == ["old"]
    assert Selection.objects.filter(link=Link.objects.get()).count() == 1


@each_place
def test_a_pass_forgets_nothing_while_the_rules_are_dormant(api, s3, versioned, targets, place):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    close(versioned, place)
    backlog.resync(Bucket.objects.get(name=versioned).id)
    run()
    reopen(versioned)

    run(versioned)

    assert column(targets[0], "key") == ["k"]


@each_place
def test_dormant_rules_that_are_set_again_keep_their_backlog(api, s3, versioned, targets, place):
    link(api, versioned, (targets[0], DELETES))
    deleted = put(s3, versioned, "deleted")
    run(versioned)
    s3.delete_object(Bucket=versioned, Key="deleted", VersionId=deleted)
    put(s3, versioned)
    close(versioned, place)
    replace_dormant(api, versioned, (targets[0], DELETES), (targets[1], {}))

    run(versioned)

    assert [column(one, "key") for one in targets] == [["k"], []]


def open_without_remote(bucket, place):
    close(bucket, place)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(settings, "_missing_for", lambda *_: ["the remote"])
        reopen(bucket)


def replace_dormant(api, bucket, *rules):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(directory, "joined", lambda: Mock(document_changing=claims.document_changing))
        link(api, bucket, *rules)


@each_place
@pytest.mark.parametrize("remedy", ["remote", "move", "rules"])
def test_what_changes_while_the_cell_lacks_a_remote_is_sent_later(
    api, s3, versioned, targets, place, remedy
):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    run(versioned)
    open_without_remote(versioned, place)
    for value in "12":
        retag(s3, versioned, value)
    for key in ("new", "replica"):
        put(s3, versioned, key)
    versions(versioned).filter(key="replica").update(replication="REPLICA")
    assert [list(one.destinations.values()) for one in held(versioned)] == [
        [{"is_selected": True, "waiting": ["amend"]}]
    ]
    if remedy == "rules":
        replace_dormant(api, versioned, (targets[0], {}))
    elif remedy == "move":
        change_home(versioned)
    else:
        reopen(versioned)

    run(versioned)

    assert column(targets[0], "tags") == [{"t": "2"}, {}]
    assert column(versioned, "replication") == ["COMPLETED", "COMPLETED", "REPLICA"]
    assert not Holding.objects.filter(replication_paused__isnull=False, pk=id_of(versioned))


def test_a_widened_rule_gets_nothing_from_while_it_was_dormant(api, s3, versioned, targets):
    link(api, versioned, (targets[0], {"prefix": "press/"}))
    open_without_remote(versioned, "copy")
    put(s3, versioned, "secret")
    replace_dormant(api, versioned, (targets[0], {}))

    run(versioned)

    assert column(targets[0], "key") == []


def test_a_rename_out_of_a_dormant_rule_leaves_the_old_name_there(api, s3, versioned, targets):
    link(api, versioned, (targets[0], DELETES | {"prefix": "press/"}))
    for key in ("press/deleted", "press/renamed"):
        put(s3, versioned, key)
    run(versioned)
    open_without_remote(versioned, "copy")
    s3.delete_object(Bucket=versioned, Key="press/deleted")
    s3.rename_object(Bucket=versioned, Key="private", RenameSource=f"{versioned}/press/renamed")
    statements.changed("UPDATE object_rename SET created = now() - interval '2 days'")
    statements.rows("SELECT forget_renames(1000)")
    reopen(versioned)

    run(versioned)

    assert column(targets[0], "is_marker") == [True, False, False]


def test_a_version_from_before_the_pause_is_not_caught_up(api, s3, versioned, targets):
    put(s3, versioned, "old")
    link(api, versioned, (targets[0], {}))
    open_without_remote(versioned, "copy")
    holding = Holding.objects.get(pk=id_of(versioned))
    later = {arn: since + 60 for arn, since in holding.replication_paused.items()}
    Holding.objects.filter(pk=holding.pk).update(replication_paused=later)
    reopen(versioned)

    run(versioned)

    assert column(targets[0], "key") == []


def test_a_local_replica_shows_where_an_earlier_release_sent_a_version(api, s3, versioned, targets):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    run(versioned)
    link(api, versioned, *((one, {}) for one in targets))
    change_home(versioned, EARLIER)

    run(versioned)

    selected = Selection.objects.filter(link__bucket__name=versioned)
    assert [one.link.target_bucket for one in selected] == [targets[0]]


@pytest.mark.parametrize("is_reopened", [False, True])
def test_a_request_that_fails_after_its_home_closed_changes_no_status(
    api, s3, versioned, targets, monkeypatch, is_reopened
):
    link(api, versioned, (targets[0], {}))
    put(s3, versioned)
    record = Sender._record

    def close_first(self):
        if self._results and not held(versioned).exists():
            (change_home if is_reopened else close)(versioned, "former home")
        return record(self)

    with monkeypatch.context() as patch:
        patch.setattr(LocalTarget, "apply", AsyncMock(side_effect=Refused("no")))
        patch.setattr(Sender, "_record", close_first)
        run(versioned)

    assert (column(versioned, "replication"), held(versioned).count()) == (["PENDING"], 1)
    if not is_reopened:
        reopen(versioned)
    run(versioned)
    assert column(targets[0], "key") == ["k"]


def test_a_version_that_is_deleted_leaves_no_handover(api, s3, versioned, targets):
    link(api, versioned, (targets[0], DELETES))
    version = put(s3, versioned)
    close(versioned)
    assert held(versioned).count() == 1

    s3.delete_object(Bucket=versioned, Key="k", VersionId=version)

    assert not held(versioned).exists()


def test_the_golden_state_is_taken_over_and_sent_on_unchanged(api, s3, versioned, targets):
    golden = orjson.loads((REPOSITORY / "tests/golden/namespace-2.json").read_bytes())
    [(link_id, state)] = golden["destinations"].items()
    link(api, versioned, (targets[0], {}))
    Link.objects.update(id=link_id)
    put(s3, versioned)
    version = versions(versioned).get()
    given = (version.bucket_id, version.id, orjson.dumps({link_id: state}).decode())
    statements.rows("SELECT put_handover(%s, %s, %s::jsonb)", *given)
    of_version = "SELECT {}(v)::text FROM version v WHERE id = %s"

    statements.rows(of_version.format("take_handover"), version.id)

    assert (
        list(Transfer.objects.order_by("id").values_list("action", flat=True)) == state["waiting"]
    )
    assert not held(versioned).exists()
    sent_on = statements.one(of_version.format("version_destinations"), version.id)
    assert orjson.loads(sent_on) == golden["destinations"]
