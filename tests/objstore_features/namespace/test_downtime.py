"""After downtime, a cell serves a bucket only once it knows that its standby has not taken over."""

from datetime import timedelta

import pytest

from objstore_core.base import clock, namespace
from objstore_core.base.errors import InvalidRequest
from objstore_core.django_helpers import statements
from objstore_features.namespace import downtime, membership, status
from objstore_features.namespace.directory import promotion, terms
from objstore_features.namespace.failover import confirmation
from objstore_features.namespace.models import AutoFailover, Cell, Lease, Namespace, SyncState
from objstore_features.namespace.transport import calls
from tests.support.armed_cell import add_bucket, arm

BOTH = {"north", "west"}


@pytest.fixture
def answers(database, monkeypatch):
    """How each cell's copy of the directory differs from that of `east`. Others are unreachable."""
    arm()
    Cell("north", "region", [], True, "").save()
    add_bucket("photos")
    add_bucket("alone", standby="")
    SyncState.objects.update(synced=clock.now() - timedelta(hours=1))
    statements.changed(downtime.AT_START)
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


@pytest.mark.parametrize(
    ("statement", "gap_s", "expected"),
    [
        ("AT_START", None, BOTH),
        ("AT_START", 16, BOTH),
        ("AT_START", 0, set()),
        ("HEARTBEAT", None, set()),
        ("HEARTBEAT", 30, set()),
        ("HEARTBEAT", 61, BOTH),
    ],
)
def test_only_a_gap_in_the_heartbeat_counts_as_downtime(answers, statement, gap_s, expected):
    earlier = "now() - make_interval(secs => %s)"
    statements.changed(
        f"UPDATE namespace_state SET unconfirmed = NULL, running_at = {earlier}", gap_s
    )

    statements.changed(getattr(downtime, statement))
    assert unconfirmed() == expected
    statements.changed(downtime.HEARTBEAT)
    statements.changed(downtime.AT_START)
    assert unconfirmed() == expected


@pytest.mark.parametrize(("is_recovered", "expected"), [(False, set()), (True, BOTH)])
def test_a_cell_port_without_a_heartbeat_counts_as_running(answers, is_recovered, expected):
    SyncState.objects.update(running_at=None, unconfirmed=None, is_rejoining=is_recovered)
    terms.record_origin()

    statements.changed(downtime.AT_START)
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


def test_status_names_the_command_that_opens_the_buckets_without_a_new_term(answers):
    answers["north"] = {"position": 10**6}
    [problem] = [one for one in status.describe()["problems"] if "refuses requests" in one]
    assert "1 bucket that may have failed over to west" in problem
    assert promotion.unheard_cells() == ["west"]

    assert promotion.promote("operator")["directory"] == "east"

    assert (unconfirmed(), membership.require().term) == ({"north"}, 1)
    assert statements.rows(
        "SELECT actor, subject FROM audit WHERE action = 'namespace.confirm'"
    ) == [("operator", "west")]
    with pytest.raises(InvalidRequest, match="already holds"):
        promotion.promote("operator")


@pytest.mark.parametrize(("is_automatic", "left"), [(True, BOTH), (False, set())])
def test_only_an_operators_promotion_gives_up_on_silent_cells(
    answers, monkeypatch, is_automatic, left
):
    monkeypatch.setattr(promotion.propagation, "propagate", list)
    follow("north")

    promotion.promote("somebody", instead_of=membership.require() if is_automatic else None)

    assert membership.require().is_directory
    assert unconfirmed() == left


def test_a_removed_cell_is_not_waited_for(answers):
    SyncState.objects.update(unconfirmed=["west", "removed"])

    assert unconfirmed() == {"west"}
