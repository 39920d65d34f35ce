"""Patroni gets its voters back only if the most advanced of them has every acknowledged commit."""

import json
from types import SimpleNamespace
from unittest import mock

import pytest

from objstore_site.failover.etcd import HISTORY, LEADER, PATRONI_CONFIG, STATUS, STRICT, SYNC, Entry
from objstore_site.failover.reports import Report, Standby
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.failover.succession import (
    as_recorded,
    lacks_recorded_wal,
    restore_voters,
    vouch,
    would_lose_commits,
)

KEYS = {
    SYNC: '{"leader": "a", "quorum": 0, "sync_standby": null}',
    PATRONI_CONFIG: '{"synchronous_mode": "quorum"}',
    HISTORY: '[[1, 50, "no recovery target specified"]]',
    STRICT: "a",
}
# The timeline, the LSN, and whether the server has replayed that far.
STANDBYS = {"b": (2, 90, True), "c": (2, 70, True)}


async def restored(keys=None, standbys=None, members="abc", anchor=""):
    hosts = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in members)
    roster, swaps = Roster(is_ha=True, anchor=anchor, hosts=hosts), []

    class Etcd:
        async def swap(self, key, revision, value):
            swaps.append((key, revision, json.loads(value)))

    reports = {
        name: Report(
            profile=Profile(name=name, address=name),
            roster=roster,
            wal_timeline=found[0],
            wal_lsn=found[1],
            has_replayed_its_wal=found[2],
        )
        for name, found in (STANDBYS | (standbys or {})).items()
        if found
    }
    entries = {key: Entry(text.encode(), 7) for key, text in (KEYS | (keys or {})).items()}
    await restore_voters(Etcd(), entries, roster, reports)
    return swaps


@pytest.mark.parametrize("other", [(2, 70, True), (2, 90, True), (1, 40, True)])
async def test_every_other_member_must_be_heard_in_the_election(other):
    state = {"leader": "a", "quorum": 1, "sync_standby": "b,c"}
    assert await restored(standbys={"c": other}) == [(SYNC, 7, state)]


@pytest.mark.parametrize(
    "doubt",
    [
        {"keys": {LEADER: "a"}},
        {"keys": {SYNC: '{"leader": "a", "quorum": 0, "sync_standby": "c"}'}},
        {"keys": {SYNC: "{}"}},
        {"keys": {STRICT: "b"}},
        {"keys": {PATRONI_CONFIG: '{"synchronous_mode": false}'}},
        {"keys": {PATRONI_CONFIG: '{"synchronous_mode": "quorum", "pause": true}'}},
        {"keys": {HISTORY: "[[1, 50], [2, 95]]"}},
        {"standbys": {"c": None}},
        {"standbys": {"c": (2, 99, False)}},
        {"standbys": {"c": (1, 99, True)}},
        {"members": "ab"},
        {"members": "abcd"},
        {"anchor": "a"},
    ],
    ids=str,
)
async def test_nothing_is_changed_in_doubt(doubt):
    assert await restored(**doubt) == []


@pytest.mark.parametrize(
    ("anchor", "voters", "record", "written"),
    [("", "b", "c", [b"a"]), ("", None, "c", []), ("", "b", "a", []), ("a", "b", "a", [None])],
)
async def test_a_primary_vouches_once_it_has_a_voter_and_never_as_the_anchor(
    monkeypatch, anchor, voters, record, written
):
    monkeypatch.setattr("objstore_site.failover.strictness.is_enforced", lambda site: True)
    sync, values = json.dumps({"leader": "a", "sync_standby": voters}), []

    class Etcd:
        async def swap(self, key, revision, value):
            values.append(value)

    keys = {SYNC: Entry(sync.encode(), 7), STRICT: Entry(record.encode(), 7)}
    roster = Roster(is_ha=True, anchor=anchor, hosts=())
    await vouch(Etcd(), keys, SimpleNamespace(name="a"), roster, ())
    assert values == written


@pytest.mark.parametrize(
    ("name", "confirms", "is_taken_back"),
    [("b", True, False), ("pg_receivewal", False, False), ("pg_receivewal", True, True)],
)
async def test_a_primary_stops_vouching_if_a_stranger_confirms_commits(
    name, confirms, is_taken_back
):
    hosts = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in "abc")
    keys = {key: Entry(text.encode(), 7) for key, text in KEYS.items()}
    client = Standby(name=name, is_streaming=True, is_synchronous=confirms, lag_bytes=0, lag_s=0)
    etcd, roster = mock.AsyncMock(), Roster(is_ha=True, anchor="", hosts=hosts)

    await vouch(etcd, keys, SimpleNamespace(name="a"), roster, [client])

    assert etcd.swap.await_args_list == [mock.call(STRICT, 7, None)] * is_taken_back


@pytest.mark.parametrize(
    ("leader", "last", "other_lsn", "is_standby", "waits"),
    [
        ("a", "a", 90, False, True),
        ("", "a", 90, True, True),
        ("", "c", 90, False, True),
        ("", "c", 90, True, False),
        ("b", "a", 90, False, False),
        ("a", "a", 50, False, False),
    ],
)
def test_a_primary_that_went_back_waits_for_a_successor(leader, last, other_lsn, is_standby, waits):
    hosts = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in "abc")
    common = {"roster": Roster(is_ha=True, anchor="", hosts=hosts), "wal_timeline": 2}
    reports = {
        "a": Report(profile=hosts[0].profile, wal_lsn=50, **common),
        "b": Report(profile=hosts[1].profile, wal_lsn=other_lsn, **common),
    }
    keys = {
        key: Entry(text.encode(), 7)
        for key, text in {LEADER: leader, SYNC: json.dumps({"leader": last})}.items()
    }

    assert would_lose_commits("a", keys, reports, is_standby=is_standby) == waits


@pytest.mark.parametrize(
    ("name", "positions", "state", "waits"),
    [
        pytest.param("a", {"a": 50, "c": 50}, {}, True, id="a primary without its voter"),
        pytest.param("a", {"a": 90, "c": 50}, {}, False, id="a primary that has merely crashed"),
        pytest.param("a", {"a": 50, "B-1": 50, "c": 50}, {}, False, id="nobody has more"),
        pytest.param("a", {"a": 90, "c": 50}, {"timeline": 3}, True, id="an earlier timeline"),
        pytest.param("a", {"a": 50, "c": 50}, {"is_standby": True}, False, id="not yet promoted"),
        pytest.param("B-1", {"B-1": 50, "c": 50}, {}, True, id="a voter without the primary"),
        pytest.param("B-1", {"B-1": 80, "c": 50}, {}, False, id="a voter that has its WAL"),
        pytest.param("B-1", {"B-1": 50, "a": 90}, {}, True, id="the primary is starting"),
        pytest.param("B-1", {"B-1": 50, "a": 90}, {"leads": True}, False, id="the primary runs"),
        pytest.param("B-1", {"B-1": 50, "a": 60, "c": 70}, {}, False, id="both have gone back"),
    ],
)
def test_a_copy_that_is_behind_its_record_waits_for_the_member_that_has_the_rest(
    tmp_path, name, positions, state, waits
):
    roster = Roster(is_ha=True, anchor="", hosts=())
    reports = {
        one: Report(
            profile=Profile(name=one, address=one),
            roster=roster,
            wal_timeline=2,
            wal_lsn=lsn,
            is_primary=one == "a" and "leads" in state,
        )
        for one, lsn in positions.items()
    }
    values = {
        SYNC: {"leader": "a", "sync_standby": "B-1,c"},
        STATUS: {"optime": 90, "slots": {"b_1": 80, "c": 50}},
        HISTORY: [[state.get("timeline", 2) - 1]],
    }
    keys = {key: Entry(json.dumps(value).encode(), 7) for key, value in values.items()}
    keys[LEADER] = Entry(b"a", 7)
    if "is_standby" in state:
        (tmp_path / "standby.signal").touch()

    assert lacks_recorded_wal(name, keys, reports, tmp_path) == waits


@pytest.mark.parametrize(("voters", "expected"), [(None, []), ("b", ["b"]), ("b,c", ["b", "c"])])
def test_a_member_is_reported_as_synchronous_only_if_it_could_take_over(voters, expected):
    hosts = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in "abc")
    keys = {SYNC: Entry(json.dumps({"leader": "a", "sync_standby": voters}).encode(), 1)}
    state = {"is_streaming": True, "is_synchronous": True, "lag_bytes": 0, "lag_s": 0}

    found = as_recorded(
        [Standby(name=one, **state) for one in "bc"],
        keys,
        Roster(is_ha=True, anchor="", hosts=hosts),
    )

    assert [one.name for one in found if one.is_synchronous] == expected
