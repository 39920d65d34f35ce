"""`cluster recover` by mistake, on two hosts at once, and after a kill. Agents are simulated."""

import pytest
from msgspec.structs import replace

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_site.failover import data_directory
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.failover.site import Site
from objstore_site.home import membership
from objstore_site.home.membership import Membership
from objstore_site.recovery import cluster
from objstore_site.recovery import lost_database as recovery
from objstore_site.recovery.lost_database import Survey

HOSTS = tuple(
    Host(
        profile=Profile(name=name, address=f"127.0.0.{number}"),
        role=Role.CLIENT if name == "d" else Role.VOTER,
    )
    for number, name in enumerate("abcd", 1)
)
ROSTER = Roster(is_ha=True, anchor="", revision=9, hosts=HOSTS)


class Agents:
    def __init__(self, names):
        self.rosters, self.obstacle = dict.fromkeys(names, ROSTER), ""

    def obstacle_to_pause(self, reports):
        return self.obstacle

    def call(self, host, operation, roster):
        if roster.is_newer_than(self.rosters[host.name]):
            self.rosters[host.name] = roster

    def survey(self, also=()):
        return ROSTER, {
            name: Report(
                profile=ROSTER.find(name).profile, roster=one, is_paused=bool(one.recovering)
            )
            for name, one in self.rosters.items()
        }


@pytest.fixture
def site(tmp_path):
    """Host a, with a current copy of the database."""
    (tmp_path / "keys").mkdir()
    host = Membership(address="127.0.0.1", zone="a", node="a", password="ab" * 24).for_ha()
    membership.write(tmp_path, host)
    site = Site.of(Config.from_env({"OBJSTORE_HOME": str(tmp_path)}))
    site.store_roster(ROSTER)
    fill(site, "16")
    data_directory.assign(site, 0)
    site.record_time("current")
    return site


@pytest.fixture
def agents(monkeypatch):
    found = Agents("ad")
    monkeypatch.setattr(recovery, "Agents", lambda site: found)
    monkeypatch.setattr(recovery, "offers_drives", lambda host: True)
    monkeypatch.setattr(Survey, "has_database", False)
    return found


def fill(site, version):
    site.home.database.mkdir()
    (site.home.database / "PG_VERSION").write_text(version)


def survey(site, running, roster=ROSTER, **fields):
    reports = {
        name: Report(profile=roster.find(name).profile, roster=roster, **fields) for name in running
    }
    return Survey(site, roster, reports)


def test_the_last_member_recovers_without_objection(site):
    found = survey(site, "ad")
    assert (found.objection(), found.best_source()) == ("", recovery.STANDBY)


@pytest.mark.parametrize("running", ["ab", "b", "bc"])
def test_a_majority_of_members_is_left_to_fail_over(site, running):
    assert "are a majority" in survey(site, running).objection()


def test_a_primary_that_is_only_slow_to_start_is_not_replaced(site):
    assert "b has the database" in survey(site, "ab", replace(ROSTER, anchor="b")).objection()


def test_another_hosts_copy_is_preferred_to_the_journal(site):
    data_directory.set_aside(site)
    found = survey(site, "ab", wal_timeline=1, wal_lsn=100)
    assert "b has a newer copy" in found.objection()


@pytest.mark.parametrize(
    ("theirs", "is_newer"),
    [((2, 501), True), ((3, 100), True), ((2, 500), False), ((1, 900), False)],
)
def test_copies_are_compared_by_position_and_not_by_clock(site, monkeypatch, theirs, is_newer):
    monkeypatch.setattr(data_directory, "position", lambda site: (2, 500))
    clock = 0.0 if is_newer else 4e9
    lost_primary = replace(ROSTER, anchor="c")
    found = survey(
        site, "b", lost_primary, wal_timeline=theirs[0], wal_lsn=theirs[1], current_at=clock
    )
    assert ("b has a newer copy" in found.objection()) == is_newer


def test_of_two_recoveries_at_once_the_later_leaves_the_other_alone(site, agents):
    found = survey(site, "ad")
    rival = replace(ROSTER, recovering="d", revision=ROSTER.revision + 1000)
    agents.rosters = dict.fromkeys("ad", rival)
    site.store_roster(rival)
    with pytest.raises(InvalidRequest, match="Another recovery"):
        recovery.recover(found, None, print)
    assert {*agents.rosters.values(), site.stored_roster()} == {rival}
    with pytest.raises(InvalidRequest, match="has begun on d"):
        recovery.recover(survey(site, "ad", rival), None, print)


def test_no_host_is_paused_if_one_cannot_be(site, agents):
    agents.obstacle = "d is full."

    with pytest.raises(InvalidRequest, match="d is full"):
        recovery.recover(survey(site, "ad"), None, print)

    assert {*agents.rosters.values(), site.stored_roster()} == {ROSTER}


def test_a_second_recovery_on_one_host_is_refused(site, agents):
    def source(site, nodes):
        with pytest.raises(InvalidRequest, match="already running"):
            recovery.recover(survey(site, "ad"), source, print)
        fill(site, "17")

    assert recovery.recover(survey(site, "ad"), source, print).postgres_major == 17
    assert {one.epoch for one in agents.rosters.values()} == {1}


def test_after_a_kill_the_former_database_counts_and_not_the_unfinished_one(
    site, agents, monkeypatch
):
    def killed():
        fill(site, "17")
        raise SystemExit

    with monkeypatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(data_directory, "discard", lambda site: None)
        patch.setattr(data_directory, "undo_replacement", lambda site: None)
        data_directory.replace_database(site, killed)

    assert survey(site, "ad").best_source() == recovery.STANDBY
    assert recovery.recover(survey(site, "ad"), None, print).postgres_major == 16
    assert data_directory.epoch(site) == 1


def test_a_failed_source_leaves_everything_as_it_was(site, agents):
    def failing(site, nodes):
        fill(site, "17")
        raise InvalidRequest("gaps")

    with pytest.raises(InvalidRequest, match="gaps"):
        recovery.recover(survey(site, "ad"), failing, print)
    assert (site.postgres_major, data_directory.epoch(site)) == (16, 0)
    assert {(one.epoch, one.recovering) for one in agents.rosters.values()} == {(0, "")}
    assert not list(site.config.home.glob("postgresql.*"))


def test_no_command_replaces_the_database_while_a_running_host_is_ahead(site, agents, monkeypatch):
    ahead = Report(profile=HOSTS[1].profile, roster=ROSTER, wal_timeline=1, wal_lsn=9)
    agents.rosters["b"] = ROSTER
    found = Survey(site, ROSTER, agents.survey()[1] | {"b": ahead})
    monkeypatch.setattr(Survey, "take", lambda site: found)

    with pytest.raises(InvalidRequest, match="b has a newer copy"):
        recovery.recover(found, None, print)
    assert set(agents.rosters.values()) == {ROSTER}
    site.store_roster(replace(ROSTER, anchor="a"))
    data_directory.discard(site)
    with pytest.raises(InvalidRequest, match="b has a newer copy"):
        recovery.require_lost_database(site)

    assert recovery.recover(found, lambda *_: fill(site, "16"), print, accept_gaps=True).epoch == 1


@pytest.mark.parametrize("accept_gaps", [False, True])
def test_a_failover_after_the_survey_ends_the_recovery(site, agents, monkeypatch, accept_gaps):
    primary = Report(profile=HOSTS[0].profile, roster=ROSTER, wal_timeline=1, is_primary=True)
    found = Survey(site, ROSTER, agents.survey()[1] | {"a": replace(primary, has_quorum=True)})
    agents.rosters["b"], unchanged = ROSTER, agents.survey

    def with_a_promotion(also=()):
        roster, reports = unchanged()
        return roster, reports | {"b": replace(reports["b"], wal_timeline=2)}

    monkeypatch.setattr(agents, "survey", with_a_promotion)

    with pytest.raises(InvalidRequest, match="has failed over meanwhile"):
        recovery.recover(found, lambda *_: fill(site, "17"), print, accept_gaps=accept_gaps)
    assert {(one.epoch, one.recovering) for one in agents.rosters.values()} == {(0, "")}


def test_commits_behind_a_damaged_control_file_count(site, agents, monkeypatch):
    monkeypatch.setattr(data_directory, "position", lambda site: (2, 500))
    survey(site, "b", unusable_wal=(2, 500)).require_newest()

    with pytest.raises(InvalidRequest, match="b may have newer commits"):
        survey(site, "b", unusable_wal=(2, 501)).require_newest()


def test_a_copy_that_cannot_start_is_given_up_only_on_request(site, monkeypatch):
    (site.home.database / "PG_VERSION").write_text("noise")
    monkeypatch.setattr(cluster, "open_drives", lambda *_: ([], []))
    found, said = survey(site, "ad"), []

    with pytest.raises(InvalidRequest, match="add --accept-gaps"):
        cluster.journaling_own_copy(found, said.append, accept_gaps=False)(site, [])
    cluster.journaling_own_copy(found, said.append, accept_gaps=True)(site, [])

    assert "commits that the journal lacks" in said[0]


def test_a_silent_host_whose_node_still_runs_is_named(site, monkeypatch):
    monkeypatch.setattr(recovery, "offers_drives", lambda host: host.name != "b")
    assert "A node still runs on c." in survey(site, "ad").precautions


def test_the_plan_names_the_hosts_that_could_not_start_again(site):
    found = survey(site, "ad")
    found.reports["a"] = replace(found.reports["a"], release="0.6.0")
    assert "they stay down until you do: d." in found.precautions

    found.reports["d"] = replace(found.reports["d"], release="0.6.0")
    assert "Upgrade" not in found.precautions
