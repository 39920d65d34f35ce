"""When a cluster's primary merges by itself. The recovery campaign runs the merge for real."""

from types import SimpleNamespace as Fake
from unittest.mock import Mock

import pytest

from objstore_core.base import notices
from objstore_core.base.errors import InvalidRequest
from objstore_site.failover.merge_trigger import Attempt
from objstore_site.failover.reports import CANNOT_PAUSE
from objstore_site.home.directory import Home
from objstore_site.recovery import unattended
from objstore_site.system.waiting import NotInTime


@pytest.fixture
def survey(tmp_path, monkeypatch):
    (tmp_path / "run").mkdir()
    site = Fake(name="first", directory=tmp_path, home=Home(tmp_path))
    for name in ("holds", "upgrades", "flush_journal", "connections", "lost_database", "Agents"):
        monkeypatch.setattr(unattended, name, Mock())
    unattended.holds.current().damage = ""
    unattended.Agents().obstacle_to_pause.return_value = ""
    monkeypatch.setattr(unattended, "primary_of", lambda *_: site)
    monkeypatch.setattr(unattended, "_newer_journals", lambda: "1:lineage")
    return Fake(site=site, roster=Fake(recovering="", epoch=1), reports={}, missing=[])


def notice(survey):
    return str(notices.read(survey.site.home.path)[notices.RECOVERY])


def test_it_waits_for_every_host(survey):
    survey.missing = [Fake(name="third")]

    unattended.merge(survey, print)

    assert "have not returned: third" in notice(survey)
    unattended.lost_database.recover.assert_not_called()


def test_it_waits_for_the_last_changes_of_a_standby_that_cannot_follow(survey):
    survey.reports = {"third": Fake(roster=survey.roster, release="0.6.0", awaits_comparison=True)}

    unattended.merge(survey, print)

    assert "are compared first: third" in notice(survey)
    unattended.lost_database.recover.assert_not_called()


@pytest.mark.parametrize("has_failed", [False, True])
def test_it_waits_until_every_host_is_upgraded(survey, has_failed):
    if has_failed:
        Attempt(unattended._newer_journals()).write(survey.site)
    survey.reports = {"third": Fake(roster=survey.roster, is_failover_paused=False, release="")}

    unattended.merge(survey, print)

    assert "are upgraded: third. Upgrade them" in notice(survey)
    unattended.lost_database.recover.assert_not_called()


def test_a_failed_merge_is_not_repeated(survey):
    unattended.lost_database.recover.side_effect = InvalidRequest()
    with pytest.raises(InvalidRequest):
        unattended.merge(survey, print)

    unattended.merge(survey, print)

    assert "`objstore reconcile --yes` on first" in notice(survey)


def test_it_waits_for_a_host_that_cannot_pause(survey):
    unattended.Agents().obstacle_to_pause.return_value = "third is full."

    unattended.merge(survey, print)

    assert "is waiting. third is full." in notice(survey)
    unattended.lost_database.recover.assert_not_called()


@pytest.mark.parametrize(("message", "cause"), [("Late.", NotInTime()), (CANNOT_PAUSE, None)])
def test_it_is_repeated_if_a_host_did_not_pause(survey, message, cause):
    unattended.lost_database.recover.side_effect = error = InvalidRequest(message)
    error.__cause__ = cause

    for _ in range(2):
        with pytest.raises(InvalidRequest):
            unattended.merge(survey, print)


@pytest.mark.parametrize("was_killed", [False, True])
def test_only_the_pause_of_a_killed_merge_is_ended(survey, was_killed):
    survey.roster.recovering = "first"
    Attempt("earlier", is_unfinished=was_killed).write(survey.site)

    unattended.merge(survey, print)

    assert unattended.lost_database.abandon.called == was_killed
    unattended.lost_database.recover.assert_not_called()
