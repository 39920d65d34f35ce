"""A waiting host restarts to ask for the password only if that can help."""

from types import SimpleNamespace

import pytest

from objstore_site.failover import servers
from objstore_site.failover.roster import Host, Profile, Role, Roster

HOSTS = tuple(Host(profile=Profile(name=name, address=name), role=Role.VOTER) for name in "ab")


@pytest.mark.parametrize(
    ("anchor", "up", "listens", "restarts"),
    [
        ("a", "b", True, True),
        ("", "b", True, True),
        ("a", "b", False, False),
        ("a", "ab", True, False),
        ("b", "b", True, False),
    ],
)
def test_only_an_agent_that_stays_unheard_is_a_reason(monkeypatch, anchor, up, listens, restarts):
    monkeypatch.setattr(servers, "_agent_listens", lambda host: listens)
    monkeypatch.setattr(servers, "_ASK_AGAIN_S", -1)
    own = SimpleNamespace(site=SimpleNamespace(name="b"), _ask_again_at=0, _was_unheard=False)
    view = SimpleNamespace(up=tuple(up), roster=Roster(is_ha=True, anchor=anchor, hosts=HOSTS))

    assert [servers.ClusterServers._is_shut_out(own, view) for _ in range(2)] == [False, restarts]
