"""The primary `a` keeps a departed standby among the voters until another has caught up."""

import os
import subprocess
import sys
from unittest.mock import Mock

import pytest

# Importing Patroni changes the umask, which every other test would inherit.
umask = os.umask(0o077)
try:
    from patroni import global_config
    from patroni.dcs import Cluster, ClusterConfig, Failover, Member, Status, SyncState

    from objstore_site.failover import patroni_main
    from objstore_site.failover.patroni_main import CatchUpResolver, RecheckingSyncHandler, VotingHa
finally:
    os.umask(umask)


def transitions(*, voters, sync, active, confirmed, leader="a"):
    resolver = CatchUpResolver(
        leader=leader,
        quorum=max(len(voters) - 1, 0),
        voters=set(voters),
        numsync=min(len(sync), 1),
        sync=set(sync),
        numsync_confirmed=confirmed,
        active=set(active),
        sync_wanted=1,
        leader_wanted="a",
    )
    return [(one.transition_type, "".join(sorted(one.names))) for one in resolver]


@pytest.mark.parametrize(
    ("voters", "sync", "active", "confirmed", "expected"),
    [
        pytest.param("bc", "bc", "b", 1, [("sync", "b")], id="c stops confirming first"),
        pytest.param("bc", "b", "b", 0, [], id="c stays a voter while b is behind"),
        pytest.param("bc", "b", "b", 1, [("quorum", "b")], id="b has caught up"),
        pytest.param("bc", "b", "bc", 0, [("sync", "bc")], id="c returns"),
        pytest.param("bc", "b", "c", 0, [("sync", "c")], id="c returns, and b leaves"),
        pytest.param("bc", "b", "", 0, [("quorum", ""), ("sync", "")], id="both leave"),
        pytest.param("", "bc", "b", 1, [("sync", "b")], id="c leaves before it is a voter"),
        pytest.param("b", "b", "bc", 1, [("quorum", "bc"), ("sync", "bc")], id="c joins"),
        pytest.param("bcd", "b", "c", 0, [("sync", "bc")], id="c returns while d is away"),
    ],
)
def test_a_voter_is_dropped_only_after_a_catch_up(voters, sync, active, confirmed, expected):
    assert transitions(voters=voters, sync=sync, active=active, confirmed=confirmed) == expected


def test_a_new_primary_records_itself_before_any_standby_has_caught_up():
    found = transitions(leader="b", voters="ac", sync="bc", active="c", confirmed=0)

    assert found == [("quorum", "bc"), ("sync", "c")]


def cluster_with(monkeypatch, voters, request=None):
    members = [Member(1, name, 1, {"api_url": name, "state": "running"}) for name in "abc"]
    config = ClusterConfig(1, {"synchronous_mode": "quorum"}, 1)
    sync = SyncState(1, "a", ",".join(voters), len(voters) - 1)
    cluster = Cluster("1", config, None, Status.empty(), members, request, sync, None, None)
    monkeypatch.setattr(global_config, "_GlobalConfig__config", config.data)
    return cluster


@pytest.mark.parametrize(
    ("awaited", "position", "waited_s", "is_promoted"),
    [
        pytest.param("a", 0, 59, False, id="it is starting"),
        pytest.param("a", 101, 59, False, id="it is ahead"),
        pytest.param("a", 101, 61, True, id="it does not take over"),
        pytest.param("a", 100, 0, True, id="it has nothing more"),
        pytest.param("", 101, 0, True, id="an ordinary failover"),
    ],
)
def test_a_standby_yields_to_an_awaited_last_primary(
    monkeypatch, awaited, position, waited_s, is_promoted
):
    monkeypatch.setattr(patroni_main.ha.Ha, "_is_healthiest_node", lambda *_: True)
    standby = patroni_main.KeepingHa.__new__(patroni_main.KeepingHa)
    standby.cluster = cluster_with(monkeypatch, "bc")
    standby.cluster.config.data["postgresql"] = {
        "parameters": {"objstore.awaited_members": awaited}
    }
    standby.state_handler = Mock(last_operation=lambda: 100)
    standby.fetch_nodes_statuses = lambda members: [Mock(wal_position=position)]

    for now in (0, waited_s):
        monkeypatch.setattr(patroni_main, "monotonic", lambda now=now: now)
        answer = standby._is_healthiest_node([])

    assert answer is is_promoted


def test_a_failed_query_does_not_skip_the_catch_up(monkeypatch):
    cluster, server = cluster_with(monkeypatch, "bc"), Mock()
    row = {"pid": 1, "application_name": "b", "sync_state": "quorum", "flush_lsn": 100}
    server.pg_stat_replication.return_value = [row]
    server.synchronous_commit.return_value = "on"
    server.synchronous_standby_names.return_value = "ANY 1 (b,c)"
    server.last_operation.return_value = 100
    handler = RecheckingSyncHandler(server)
    assert set(handler.current_state(cluster).sync_confirmed) == {"b"}

    server.synchronous_standby_names.return_value = "ANY 1 (b)"
    server.last_operation.return_value = 900
    server.query.side_effect = TimeoutError
    with pytest.raises(TimeoutError):
        handler.current_state(cluster)

    assert not handler.current_state(cluster).sync_confirmed


@pytest.mark.parametrize(
    ("voters", "damaged", "expected"), [("bc", "", True), ("bc", "b", False), ("c", "b", True)]
)
def test_the_primary_steps_down_only_if_enough_standbys_can_vote(
    monkeypatch, voters, damaged, expected
):
    def status(member):
        limitation = "not allowed to promote" if member.name == damaged else None
        return Mock(member=member, wal_position=100, failover_limitation=lambda: limitation)

    primary = VotingHa.__new__(VotingHa)
    primary.cluster = cluster_with(monkeypatch, voters, Failover(1, "a", "c", None))
    primary.state_handler = Mock()
    primary.state_handler.name = "a"
    primary.fetch_nodes_statuses = lambda members: [status(one) for one in members]

    assert primary.is_failover_possible() is expected


@pytest.mark.parametrize(
    ("is_strict", "number", "expected"),
    [(True, 0, "ANY 1 (*)"), (False, 0, None), pytest.param(True, None, None, id="demotion")],
)
def test_a_strict_primary_without_voters_waits_for_any_standby(
    monkeypatch, is_strict, number, expected
):
    settings = {"synchronous_mode": "quorum", "synchronous_mode_strict": is_strict}
    monkeypatch.setattr(global_config, "_GlobalConfig__config", settings)
    server = Mock()

    RecheckingSyncHandler(server).set_synchronous_standby_names(set(), number)

    server.config.set_synchronous_standby_names.assert_called_once_with(expected)


def test_a_child_of_multiprocessing_has_the_guards():
    program = (
        "from multiprocessing import spawn;"
        f"spawn.prepare({{'init_main_from_name': '{VotingHa.__module__}'}});"
        "from patroni.ha import Ha; print(*(one.__name__ for one in Ha.__bases__))"
    )

    bases = subprocess.check_output([sys.executable, "-c", program], text=True)

    assert bases.split() == ["RollbackGuard", "VotingHa"]
