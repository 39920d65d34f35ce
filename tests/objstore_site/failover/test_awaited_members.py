"""For which members collection is held after `a` has started again."""

import json

import pytest

from objstore_site.failover import awaited_members
from objstore_site.failover.etcd import LEADER, PATRONI_CONFIG, SYNC, Entry
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Profile, Role, Roster

SETTINGS = {"ttl": 20, "postgresql": {"parameters": {"max_connections": 600}}}


class Etcd:
    def __init__(self, leader="", last="a", voters="b,c"):
        sync = json.dumps({"leader": last, "sync_standby": voters})
        texts = {LEADER: leader, SYNC: sync, PATRONI_CONFIG: json.dumps(SETTINGS)}
        self.keys = {key: Entry(text.encode(), 1) for key, text in texts.items()}

    async def swap(self, key, revision, value):
        assert revision == self.keys[key].revision
        self.keys[key] = Entry(value, revision + 1)
        return True


def report(name, members="abc", timeline=3, **fields):
    hosts = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in members)
    return Report(
        profile=Profile(name=name, address=name),
        roster=Roster(is_ha=True, anchor="", hosts=hosts),
        wal_timeline=timeline,
        **fields,
    )


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        pytest.param({}, {"c"}, id="a voter is silent"),
        pytest.param({"leader": "a"}, {"c"}, id="its lease has not ended"),
        pytest.param({"voters": "b"}, set(), id="the silent standby confirmed nothing"),
        pytest.param({"leader": "b"}, set(), id="another member leads"),
        pytest.param({"last": "c", "voters": "a,b"}, {"c"}, id="its last primary is silent"),
        pytest.param({"last": "c", "voters": "b"}, set(), id="it has no vote"),
        pytest.param({"last": "c", "voters": "a,b", "leader": "b"}, set(), id="it is too late"),
    ],
)
async def test_the_silent_members_that_share_its_last_commits_are_recorded_once(state, expected):
    etcd, reports = Etcd(**state), {name: report(name) for name in "ab"}

    assert awaited_members.unrecorded("a", etcd.keys, reports) == expected

    await awaited_members.record(etcd, etcd.keys, expected)
    assert awaited_members.recorded(etcd.keys) == expected
    assert not awaited_members.unrecorded("a", etcd.keys, reports)


@pytest.mark.parametrize(
    ("last", "expected"),
    [
        pytest.param({"wal_lsn": 9}, {"c"}, id="it is ahead"),
        pytest.param({"wal_lsn": 0}, {"c"}, id="its position is unknown"),
        pytest.param({"wal_lsn": 8}, set(), id="it has nothing more"),
        pytest.param({"wal_lsn": 9, "is_primary": True}, set(), id="it still leads"),
    ],
)
def test_a_voter_records_a_last_primary_that_could_lose_the_election(last, expected):
    reports = {"a": report("a", wal_lsn=8), "c": report("c", **last)}

    assert awaited_members.unrecorded("a", Etcd(last="c", voters="a,b").keys, reports) == expected


@pytest.mark.parametrize(
    ("members", "answer", "is_released"),
    [
        pytest.param("abc", None, False, id="it is silent"),
        pytest.param("abc", {"can_compare": True}, False, id="it will be compared"),
        pytest.param("abc", {}, True, id="it runs an earlier release"),
        pytest.param("ab", None, True, id="it was removed"),
    ],
)
async def test_the_primary_ends_only_a_hold_that_no_comparison_will(members, answer, is_released):
    etcd = Etcd()
    await awaited_members.record(etcd, etcd.keys, {"a", "c"})
    reports = {} if answer is None else {"c": report("c", **answer)}

    await awaited_members.release(etcd, etcd.keys, report("a", members), reports)

    assert awaited_members.recorded(etcd.keys) == (set() if is_released else {"c"})
    assert (json.loads(etcd.keys[PATRONI_CONFIG].value) == SETTINGS) == is_released
