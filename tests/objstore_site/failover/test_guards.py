"""A primary's lease is released early only if no commit of it can be acknowledged any more."""

import pytest

from objstore_site.failover.etcd import LEADER, Entry
from objstore_site.failover.guards import release_dead_leader
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Profile, Role, Roster

HOSTS = tuple(Host(profile=Profile(name=name, address=name), role=Role.VOTER) for name in "abc")


class Etcd:
    def __init__(self):
        self.swaps = []

    async def swap(self, *arguments):
        self.swaps.append(arguments)
        return True


@pytest.mark.parametrize(
    ("verdicts", "anchor", "is_released"),
    [
        ({"b": 7, "c": 7}, "", True),
        ({"b": 7, "c": 0}, "", False),
        ({"b": 7}, "", False),
        ({"b": 7, "c": 6}, "", False),
        ({"b": 7, "c": 7}, "a", False),
    ],
)
async def test_every_other_member_must_find_this_very_leader_dead(verdicts, anchor, is_released):
    roster, etcd = Roster(is_ha=True, anchor=anchor, hosts=HOSTS), Etcd()
    reports = {
        name: Report(profile=roster.find(name).profile, roster=roster, dead_leader=revision)
        for name, revision in verdicts.items()
    }
    await release_dead_leader(etcd, Entry(b"a", 7), roster, reports)
    assert etcd.swaps == ([(LEADER, 7, None)] if is_released else [])
