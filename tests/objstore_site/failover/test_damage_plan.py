"""What a cluster does about its damaged primary `a`, and when a damaged standby is cloned."""

import pytest
from msgspec.structs import replace

from objstore_site.failover.damage_plan import SWITCH_WITHIN_S, Action, decide, may_replace
from objstore_site.failover.reports import Report, Standby
from objstore_site.failover.roster import Host, Profile, Role, founded_by


def cluster(*, up="abc", damaged="a", streaming="bc", synchronous="bc", behind="", **state):
    is_ha, anchor = state.pop("is_ha", True), state.pop("anchor", "")
    hosts = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in "abc")
    roster = replace(founded_by(hosts[0].profile, is_ha=is_ha), hosts=hosts, anchor=anchor)
    standbys = tuple(
        Standby(
            name=one,
            is_streaming=True,
            is_synchronous=one in synchronous,
            is_catching_up=one in behind,
            lag_bytes=0,
            lag_s=0,
        )
        for one in streaming
    )
    return {
        host.name: Report(
            profile=host.profile,
            roster=roster,
            release="0.6.0",
            standbys=standbys,
            damage="A page is lost." if host.name in damaged else "",
            **state,
        )
        for host in hosts
        if host.name in up
    }


@pytest.mark.parametrize(
    ("state", "waited_s", "has_failed", "action"),
    [
        ({}, 0, False, Action.SWITCH),
        ({"damaged": "ab"}, 0, False, Action.AWAIT_STANDBY),
        ({"damaged": "ab", "synchronous": "c"}, 0, False, Action.SWITCH),
        ({"damaged": "ab", "synchronous": "c", "behind": "c"}, 0, False, Action.AWAIT_STANDBY),
        ({"behind": "b"}, 0, False, Action.SWITCH),
        ({"behind": "bc"}, 0, False, Action.AWAIT_STANDBY),
        ({"synchronous": "c"}, 0, False, Action.SWITCH),
        ({"up": "ac"}, 0, False, Action.SWITCH),
        ({}, SWITCH_WITHIN_S, True, Action.SWITCH),
        ({"streaming": ""}, 0, False, Action.AWAIT_STANDBY),
        ({"streaming": ""}, SWITCH_WITHIN_S, False, Action.REBUILD),
        ({}, SWITCH_WITHIN_S, False, Action.REBUILD),
        ({"damaged": "abc"}, 0, False, Action.REBUILD),
        ({"anchor": "a"}, 0, False, Action.REBUILD),
        ({"damaged": "abc"}, 0, True, Action.ASK_OPERATOR),
        ({"damaged": "ab", "up": "ab"}, 0, False, Action.ASK_OPERATOR),
        ({"is_failover_paused": True}, 0, False, Action.ASK_OPERATOR),
        ({"is_ha": False}, 0, False, Action.ASK_OPERATOR),
    ],
)
def test_the_least_repair_is_chosen(state, waited_s, has_failed, action):
    reports = cluster(**state)

    repair = decide(reports["a"], reports, waited_s=waited_s, has_rebuild_failed=has_failed)

    assert repair.action is action
    needs_operator = has_failed or action is Action.ASK_OPERATOR
    assert ("`objstore cluster recover" in repair.advice) == needs_operator


@pytest.mark.parametrize("state", [{}, {"is_failover_paused": True}, {"is_ha": False}])
@pytest.mark.parametrize(("up", "command"), [("abc", "recover --yes`"), ("ab", "recover`")])
def test_the_advice_skips_the_plan_only_if_every_host_answers(state, up, command):
    reports = cluster(damaged="abc", up=up, **state)

    repair = decide(reports["a"], reports, waited_s=0, has_rebuild_failed=True)

    assert repair.advice.endswith(f"{command} on a.")


@pytest.mark.parametrize("is_paused", [False, True])
def test_a_rebuild_waits_for_a_host_that_it_would_restart_into_an_older_release(is_paused):
    reports = cluster(damaged="abc")
    reports["a"] = replace(reports["a"], is_failover_paused=is_paused)
    reports["c"] = replace(reports["c"], release="")

    repair = decide(reports["a"], reports, waited_s=0, has_rebuild_failed=False)

    assert repair.action is Action.ASK_OPERATOR
    assert repair.advice.endswith("upgraded: c.")


@pytest.mark.parametrize(("outdated", "successor"), [("", "c"), ("c", "b"), ("bc", None)])
def test_the_upgraded_standby_with_the_least_lag_is_named(outdated, successor):
    reports = cluster()
    reports |= {name: replace(reports[name], release="") for name in outdated}
    slow, fast = reports["a"].standbys
    primary = replace(reports["a"], standbys=(replace(slow, lag_bytes=1), fast))

    repair = decide(primary, reports, waited_s=0, has_rebuild_failed=False)

    assert (repair.action, repair.successor) == (Action.SWITCH, successor)


def test_a_late_standby_takes_over_while_a_rebuild_must_wait_for_an_upgrade():
    reports = cluster()
    reports["c"] = replace(reports["c"], release="")

    repair = decide(reports["a"], reports, waited_s=SWITCH_WITHIN_S, has_rebuild_failed=False)

    assert repair.action is Action.SWITCH
    assert repair.advice.endswith("upgraded: c.")


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ({}, True),
        ({"streaming": ""}, True),
        ({"streaming": "b"}, False),
        ({"synchronous": "b"}, False),
        ({"synchronous": "c"}, True),
        ({"synchronous": "c", "behind": "c"}, False),
        ({"is_verified": False}, False),
        ({"damaged": ""}, False),
    ],
)
def test_a_damaged_standby_waits_for_a_checked_primary_that_can_do_without_it(state, expected):
    reports = cluster(**{"damaged": "b", "is_verified": True} | state)

    assert may_replace(reports["b"], reports["a"]) == expected
