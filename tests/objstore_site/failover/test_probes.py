"""A failover is promised only while every member's probes pass."""

import pytest

from objstore_site.failover import overview
from objstore_site.failover.probes import Prober
from objstore_site.failover.reports import Health, Report, Standby, View
from objstore_site.failover.roster import Host, Profile, Role, Roster

HOSTS = tuple(Host(profile=Profile(name=name, address=name), role=Role.VOTER) for name in "abc")
ROSTER = Roster(is_ha=True, anchor="", hosts=HOSTS)


def members(**health):
    standbys = tuple(
        Standby(name=name, is_streaming=True, is_synchronous=True, lag_bytes=0, lag_s=0)
        for name in "bc"
    )
    everyone = ("a", "b", "c")
    view = View(
        written_at=0,
        roster=ROSTER,
        up=everyone,
        with_quorum=everyone,
        primary="a",
        redis="a",
        standbys=standbys,
        health=health,
    )
    return overview._members(view)


@pytest.mark.parametrize("observer", "abc")
def test_a_fault_that_any_member_finds_withdraws_the_promise(observer):
    assert members().host_loss()[0] is True
    found = members(**{observer: Health(faults={"b": "The etcd on b takes no writes."})})
    assert found.host_loss() == (False, "The etcd on b takes no writes.")
    assert [problem.text for problem in found.problems()] == ["The etcd on b takes no writes."]


def test_only_the_faulty_member_may_be_restarted():
    found = members(b=Health(faults={"b": "It hangs."}))
    assert [found.restart_obstacle(name) for name in "abcd"] == ["It hangs.", "", "It hangs.", ""]


def test_what_is_untested_is_a_fault_and_a_member_of_an_earlier_release_is_tested_for_it():
    reports = {
        "b": Report(profile=HOSTS[1].profile, roster=ROSTER),
        "c": Report(profile=HOSTS[2].profile, roster=ROSTER, health=Health()),
    }
    assert Prober("a", None).health(ROSTER, reports, "").faults == {
        "a": "The etcd on a does not answer, or has no leader.",
        "b": "The etcd on b does not answer, or has no leader.",
        "c": "a gets no answer from port 8008 of c.",
    }
