"""After downtime, a cell serves a bucket only once it knows that its standby has not taken over."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from buckets import directory as bucket_directory
from buckets.models import Bucket, NamespaceEntry
from objstore_core.base import clock, namespace
from objstore_core.base.errors import InvalidRequest
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_features.namespace import downtime, membership, routing, status
from objstore_features.namespace.directory import promotion, terms
from objstore_features.namespace.failover import confirmation
from objstore_features.namespace.mirror import roles
from objstore_features.namespace.models import (
    AutoFailover,
    Cell,
    Holding,
    Lease,
    Mirror,
    Namespace,
    SyncState,
)
from objstore_features.namespace.transport import calls
from objstore_features.replication.errors import Down
from objstore_features.replication.models import Link
from objstore_features.replication.sending import sender
from tests.support.armed_cell import add_bucket, arm
from tests.support.commands import run
from workers.handlers.versions.batch import batch

BOTH = {"north", "west"}


@pytest.fixture
def answers(database, monkeypatch):
    """How each cell's copy of the directory differs from that of `east`. Others are unreachable."""
    arm()
    Cell("north", "region", [], True, "").save()
    add_bucket("photos")
    add_bucket("alone", standby="")
    SyncState.objects.update(synced=clock.now() - timedelta(hours=1))
    statements.changed(downtime.HEARTBEAT)
    SyncState.objects.update(running_at=clock.now() + timedelta(hours=1))  # no further gap
    given = {}

    def ask_all(here, cells, function, **arguments):
        same = terms.describe(here) | terms.own_copy()
        return {cell: same | given[cell] for cell in cells if cell in given}

    monkeypatch.setattr(calls, "ask_all", ask_all)
    monkeypatch.setattr(namespace, "POLL_S", 0)
    return given


def unconfirmed():
    return membership.require().unconfirmed


def after_a_round():
    confirmation.confirm_cells(membership.require())
    return unconfirmed()


def follow(directory):
    terms.record_origin()
    Namespace.objects.update(directory=directory)


@pytest.mark.parametrize(("gap_s", "expected"), [(None, BOTH), (16, BOTH), (0, set())])
def test_a_gap_in_the_heartbeat_counts_at_once_and_is_remembered(answers, gap_s, expected):
    SyncState.objects.update(unconfirmed=None)
    earlier = "now() - make_interval(secs => %s)"
    statements.changed(f"UPDATE namespace_state SET running_at = {earlier}", gap_s)

    assert unconfirmed() == expected
    for _ in range(2):
        statements.changed(downtime.HEARTBEAT)
        assert unconfirmed() == expected


@pytest.mark.parametrize(("is_recovered", "expected"), [(False, set()), (True, BOTH)])
def test_a_cell_port_without_a_heartbeat_counts_as_running(answers, is_recovered, expected):
    SyncState.objects.update(running_at=None, unconfirmed=None, is_rejoining=is_recovered)
    terms.record_origin()

    statements.changed(downtime.HEARTBEAT)
    assert unconfirmed() == expected


@pytest.mark.parametrize("copy", [{"position": 10**6}, {"origin": "2/west/a/b"}, {"origin": ""}])
def test_a_cell_is_confirmed_once_its_copy_has_nothing_new(answers, copy):
    assert after_a_round() == BOTH
    answers["west"] = copy
    assert after_a_round() == BOTH
    answers["west"] = {"position": 0, "unconfirmed": []}
    assert after_a_round() == {"north"}


@pytest.mark.parametrize(
    ("answer", "left"),
    [
        ({"unconfirmed": []}, set()),
        ({"unconfirmed": ["west"]}, {"west"}),
        ({}, {"west"}),
        ({"unconfirmed": [], "position": 10**6}, BOTH),
    ],
)
def test_the_directory_answers_for_the_cells_that_it_has_confirmed(answers, answer, left):
    follow("north")
    answers["north"] = answer

    assert after_a_round() == left


@pytest.mark.parametrize(
    ("hours", "is_armed", "left"), [(1, True, {"north"}), (-1, True, BOTH), (1, False, BOTH)]
)
def test_a_valid_lease_confirms_a_silent_cell(answers, hours, is_armed, left):
    AutoFailover.objects.update(is_armed=is_armed)
    Lease.objects.create(peer="west", valid_until=clock.now() + timedelta(hours=hours))

    assert after_a_round() == left


def test_status_names_the_command_that_opens_the_buckets(answers):
    [problem] = [one for one in status.describe()["problems"] if "refuses requests" in one]
    assert "1 bucket that may have failed over to west" in problem
    assert "namespace confirm west" in problem

    assert "(1 bucket)" in run("namespace", "confirm", "west")

    assert (unconfirmed(), membership.require().term) == ({"north"}, 1)
    assert statements.one("SELECT subject FROM audit WHERE action = 'namespace.confirm'") == "west"
    with pytest.raises(InvalidRequest, match="not waiting"):
        confirmation.confirm("west", "operator")


@pytest.mark.parametrize("cell", ["west", "north"])
def test_an_operator_cannot_confirm_while_the_cell_or_the_directory_has_news(answers, cell):
    follow("north")
    answers[cell] = {"position": 10**6}

    with pytest.raises(InvalidRequest, match=f"{cell} answers"):
        confirmation.confirm("west", "operator")
    assert unconfirmed() == BOTH


@pytest.mark.parametrize(
    ("purpose", "failed_from", "peer_incarnation", "count"),
    [
        ("standby", "", "", 1),
        ("move", "", "a", 1),
        ("watch", "", "", 1),
        ("drop", "", "a", 0),
        ("standby", "north", "", 0),
        ("standby", "north", "a", 1),
    ],
)
def test_a_bucket_waits_for_every_copy_that_a_failover_could_open(
    answers, purpose, failed_from, peer_incarnation, count
):
    entries = NamespaceEntry.objects.filter(name="alone")
    entries.update(failed_from=failed_from)
    Mirror.objects.create(
        bucket_id=entries.get().id, cell="north", purpose=purpose, peer_incarnation=peer_incarnation
    )

    assert confirmation.waiting_buckets(membership.require()).get("north", 0) == count


@pytest.mark.parametrize(("source", "target"), [("photos", "alone"), ("alone", "photos")])
def test_batch_jobs_and_replication_wait(answers, source, target):
    job = SimpleNamespace(detail={"work": {"bucket": source, "dest_bucket": target}})
    with pytest.raises(NotYet, match="photos may have failed over"):
        next(batch("", None, job))

    link = Link(bucket=Bucket.objects.get(name=source), destination=f"arn:aws:s3:::{target}")
    with pytest.raises(Down, match="photos may have failed over"), sender.connect(link, None):
        pass


@pytest.mark.parametrize(
    ("epoch", "role", "home"), [(1, "", "east"), (0, "", "west"), (1, "former", "west")]
)
def test_an_outdated_entry_leads_no_request_away_from_the_new_home(answers, epoch, role, home):
    roles.set_role(add_bucket("taken-over", cell="west", standby="east"), role)
    Holding.objects.update(epoch=epoch)

    assert statements.one(routing._ENTRY, "taken-over") == home


@pytest.mark.parametrize(("is_automatic", "left"), [(True, BOTH), (False, set())])
def test_only_an_operators_promotion_gives_up_on_silent_cells(
    answers, monkeypatch, is_automatic, left
):
    monkeypatch.setattr(promotion.propagation, "propagate", list)
    follow("north")

    promotion.promote("somebody", instead_of=membership.require() if is_automatic else None)

    assert membership.require().is_directory
    assert unconfirmed() == left


def test_a_stopped_cell_refuses_a_confirmation_that_its_start_would_undo(answers):
    SyncState.objects.update(running_at=clock.now() - timedelta(hours=1))

    with pytest.raises(InvalidRequest, match="Start this cell first"):
        confirmation.confirm("west", "operator")
    assert unconfirmed() == BOTH


def test_a_removed_cell_is_not_waited_for(answers):
    SyncState.objects.update(unconfirmed=["west", "removed"])

    assert unconfirmed() == {"west"}


def test_expiry_skips_only_the_buckets_that_wait(answers):
    assert bucket_directory.unconfirmed_ids() == [Bucket.objects.get(name="photos").id]

    confirmation.confirm("west", "operator")

    assert bucket_directory.unconfirmed_ids() == []
