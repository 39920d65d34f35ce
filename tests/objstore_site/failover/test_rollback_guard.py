"""Whether `a` starts its PostgreSQL, whose WAL ends at `END` of timeline 2."""

import json
import os
import struct
from unittest.mock import MagicMock, Mock, call

import pytest

# Importing Patroni changes the umask, which every other test would inherit.
umask = os.umask(0o077)
try:
    import patroni.postgresql  # noqa: F401 - before `ha`, whose imports are otherwise circular
    from patroni.dcs import Cluster, Leader, Member, Status, SyncState, TimelineHistory
    from patroni.ha import Ha

    from objstore_site.failover import rollback_guard
finally:
    os.umask(umask)

PAGE = 8192
END = 3 * PAGE + 400
SEGMENT = f"pg_wal/{2:08X}{0:016X}"


@pytest.fixture
def member(tmp_path, monkeypatch):
    monkeypatch.setattr(Ha, "recover", lambda self: "started")
    monkeypatch.setattr(Ha, "restart", lambda self, *_: (True, "restarted"))
    (tmp_path / "pg_wal").mkdir()
    # The fifth page is left over from the file's earlier use.
    addresses = [0, PAGE, 2 * PAGE, 3 * PAGE, 1 << 30]
    pages = [struct.pack("=HHIQ", 0xD113, 0, 2, one).ljust(PAGE, b"x") for one in addresses]
    (tmp_path / SEGMENT).write_bytes(b"".join(pages))

    def make(
        *,
        lease="a",
        last="a",
        timeline=2,
        recorded=END,
        b=END,
        b_on=2,
        voters="b",
        standby=False,
        c="stopped",
        quorum=1,
        slots=None,
    ):
        if standby:
            (tmp_path / "standby.signal").touch()
        members = {name: Member(1, name, 1, {"api_url": name}) for name in "abc"}
        members["c"].data["state"] = c
        if c is None:
            del members["c"]
        history = [
            [ended, recorded, "no recovery target specified"] for ended in range(1, timeline)
        ]
        guard = rollback_guard.RollbackGuard.__new__(rollback_guard.RollbackGuard)
        guard.cluster = Cluster(
            "1",
            None,
            Leader(1, 1, members[lease]) if lease else None,
            Status(recorded, slots, []),
            list(members.values()),
            None,
            SyncState(1, last, voters, quorum),
            TimelineHistory.from_node(1, json.dumps(history)),
            None,
        )
        guard.state_handler, guard.watchdog = Mock(data_dir=str(tmp_path)), Mock()
        guard.state_handler.name, guard.state_handler.config._server_parameters = "a", {}
        guard.state_handler.is_running.return_value = False
        guard._async_executor, guard.load_cluster_from_dcs = (
            MagicMock(scheduled_action=None),
            Mock(),
        )
        guard._crash_recovery_started, guard.is_synchronous_mode = 0, lambda: True
        guard.release_leader_key_voluntarily, guard.is_leader = Mock(), lambda: False
        guard._position = lambda data: (2, END)
        guard.fetch_nodes_statuses = lambda others: [
            Mock(
                member=one,
                reachable=bool(b) and one.name == "b",
                in_recovery=False if b else None,
                timeline=b_on,
                wal_position=b,
            )
            for one in others
        ]
        return guard

    return make


@pytest.mark.parametrize(
    "state",
    [
        pytest.param({}, id="an ordinary crash"),
        pytest.param({"recorded": 4 * PAGE, "b": 4 * PAGE}, id="a crash inside a record"),
        pytest.param({"timeline": 1, "recorded": END + 8}, id="a crash just after its promotion"),
        pytest.param({"standby": True, "recorded": END + 8}, id="a crash before its promotion"),
        pytest.param({"b": 0, "voters": None}, id="no standby was streaming"),
        pytest.param({"lease": "b", "last": "b", "timeline": 3, "b": END + 8}, id="a successor"),
        pytest.param({"lease": "", "last": "b", "standby": True, "b": END + 8}, id="a standby"),
    ],
)
def test_a_copy_that_cannot_undo_commits_starts(member, state):
    guard = member(**state)

    assert guard.recover() == "started"
    guard.release_leader_key_voluntarily.assert_not_called()


@pytest.mark.parametrize("lease", ["a", ""])
@pytest.mark.parametrize(
    "state",
    [
        pytest.param({"recorded": END + 8, "b": 0}, id="etcd knows of later WAL"),
        pytest.param({"b": END + 8}, id="a standby has later WAL"),
        pytest.param({"b_on": 3}, id="a promotion that etcd does not know yet"),
        pytest.param({"b_on": 3, "standby": True}, id="its own such promotion"),
        pytest.param({"b": 5 * PAGE}, id="up to the end of a page"),
        pytest.param({"timeline": 3, "standby": True}, id="it was promoted after the snapshot"),
    ],
)
def test_an_outdated_copy_gives_up_its_lease_and_stays_down(member, lease, state):
    guard = member(lease=lease, **state)

    assert "this copy is outdated" in guard.recover()
    assert guard.release_leader_key_voluntarily.called == bool(lease)


@pytest.mark.parametrize("state", [None, "starting", "running"])
def test_the_primary_waits_for_a_voter_that_may_have_later_commits(
    member, monkeypatch, tmp_path, state
):
    monkeypatch.setattr(Ha, "run_cycle", lambda self: "no action")
    guard, override = member(voters="b,c", c=state), tmp_path / "start_without_lost_member"
    for now in (1000, 1_000_000):
        monkeypatch.setattr(rollback_guard, "monotonic", lambda now=now: now)
        assert f"run `touch {override}`" in guard.recover()

    override.touch()
    guard.run_cycle()
    assert guard.recover() == "started"

    guard.state_handler.is_running.return_value = True
    guard.run_cycle()
    assert not override.exists()


@pytest.fixture
def candidate(member, monkeypatch):
    """A standby that has the votes to succeed `b`. The other voter is `c`."""
    monkeypatch.setattr(Ha, "_is_healthiest_node", lambda *_: True)
    monkeypatch.setattr(Ha, "follow", lambda *_: "following")
    monkeypatch.setattr(Ha, "run_cycle", lambda self: "no action")

    def make(*, has_streamed=False, c="", b="", b_lsn=0):
        guard = member(lease="", last="b", voters="a,c", standby=True)
        guard.recover()
        guard.state_handler.last_operation.return_value = END
        guard.state_handler.replication_state.return_value = "streaming" if has_streamed else None
        guard.follow("", "")
        guard.cluster.members[1].data["tags"] = {"objstore": b}
        guard.fetch_nodes_statuses = lambda others: [
            Mock(member=others[0], reachable=b_lsn > 0, tags={}, wal_position=b_lsn),
            Mock(member=others[1], reachable=True, tags={"objstore": c}, wal_position=END),
        ]
        return guard

    return make


@pytest.mark.parametrize(
    ("state", "is_promoted"),
    [
        pytest.param({"has_streamed": True}, True, id="an ordinary failover"),
        pytest.param({}, False, id="it has restarted"),
        pytest.param({"has_streamed": True, "c": "restarted"}, False, id="the other voter has"),
        pytest.param({"b_lsn": END + 8}, False, id="the last primary is ahead"),
        pytest.param({"b_lsn": END}, True, id="the last primary has nothing more"),
        pytest.param({"b": "outdated"}, True, id="the last primary has gone back"),
        pytest.param({"c": "overridden"}, True, id="the operator has given it up"),
    ],
)
def test_restarted_voters_wait_for_the_last_primary(candidate, state, is_promoted):
    assert candidate(**state)._is_healthiest_node([]) is is_promoted


@pytest.mark.parametrize("has_streamed", [True, False])
def test_the_override_on_a_candidate_ends_that_wait(candidate, tmp_path, has_streamed):
    guard = candidate(c="restarted", has_streamed=has_streamed)
    guard.state_handler.is_running.return_value = True
    (tmp_path / "start_without_lost_member").touch()

    guard.run_cycle()

    assert guard._is_healthiest_node([])


def test_an_outdated_primary_tells_the_others(member):
    guard = member(b=END + 8)
    guard.patroni, guard._disable_sync = Mock(tags={"zone": "x"}), 0

    guard.recover()

    assert guard.get_effective_tags() == {"zone": "x", "objstore": "outdated"}


def test_one_answer_is_enough_if_every_voter_has_every_commit(member):
    assert member(voters="b,c", c=None, quorum=0).recover() == "started"


@pytest.mark.parametrize(
    ("state", "starts"),
    [
        pytest.param({}, False, id="it has lost WAL that it confirmed"),
        pytest.param({"slots": {"a": END}}, True, id="it has that WAL"),
        pytest.param({"slots": {"a": 4 * PAGE}}, True, id="a crash inside a record"),
        pytest.param({"voters": "c"}, True, id="it has no vote"),
        pytest.param({"lease": "b"}, True, id="a member leads"),
        pytest.param({"lease": "b", "b": 0}, False, id="the lease has outlasted its holder"),
    ],
)
def test_an_outdated_standby_stays_out_of_an_election(member, tmp_path, state, starts):
    reset = {"lease": "", "last": "b", "voters": "a,c", "standby": True, "slots": {"a": END + 8}}
    guard = member(**reset | state)

    assert (guard.recover() == "started") is starts
    (tmp_path / "start_without_lost_member").touch()
    assert guard.recover() == "started"


def test_the_primary_waits_a_minute_for_a_voter_that_does_not_start(member, monkeypatch):
    guard, answers = member(voters="b,c"), []

    for now in (1000, 1059, 1061):
        monkeypatch.setattr(rollback_guard, "monotonic", lambda now=now: now)
        answers.append(guard.recover())

    assert ["no position from c yet" in one for one in answers] == [True, True, False]
    assert answers[-1] == "started"
    guard.release_leader_key_voluntarily.assert_called()
    guard._crash_recovery_started = 1061
    assert guard.recover() == "started"


def test_each_start_waits_a_minute_of_its_own(member, monkeypatch):
    monkeypatch.setattr(Ha, "run_cycle", lambda self: "no action")
    monkeypatch.setattr(rollback_guard, "monotonic", lambda: 1000)
    guard = member(voters="b,c")
    guard.recover()
    guard.state_handler.is_running.return_value = True
    guard.run_cycle()

    monkeypatch.setattr(rollback_guard, "monotonic", lambda: 2000)

    assert "no position from c yet" in guard.recover()


def test_a_page_that_was_filled_after_the_snapshot_is_missing_wal(member, tmp_path):
    guard = member(b=4 * PAGE)
    with (tmp_path / SEGMENT).open("r+b") as segment:
        segment.seek(END)
        segment.write(bytes(4 * PAGE - END))

    assert "this copy is outdated" in guard.recover()


@pytest.mark.parametrize(
    ("state", "starts"),
    [
        pytest.param({}, True, id="a current primary"),
        pytest.param(
            {"lease": "b", "last": "b", "timeline": 3, "standby": True}, True, id="standby"
        ),
        pytest.param({"lease": "", "b": END + 8}, False, id="a reset primary"),
        pytest.param({"lease": "", "last": "b", "timeline": 3}, False, id="a former primary"),
        pytest.param({"lease": "b"}, False, id="its successor is not promoted yet"),
    ],
)
def test_a_restart_checks_a_stopped_copy_itself(member, state, starts):
    """Patroni never calls `recover` in a paused cluster."""
    guard, current = member(), member(**state)
    guard.fetch_nodes_statuses = current.fetch_nodes_statuses
    guard.load_cluster_from_dcs = lambda: setattr(guard, "cluster", current.cluster)

    assert guard.restart({})[0] is starts


@pytest.mark.parametrize("postmaster", [None, Mock()])
@pytest.mark.parametrize(("known", "calls"), [(None, [call(["b", "c"], 1)]), ("ANY 1 (b)", [])])
def test_a_restarted_primary_waits_for_its_voters_from_the_first_commit(
    member, postmaster, known, calls
):
    guard = member(voters="b,c")
    guard._ask_standbys = lambda *_: None
    guard.state_handler.is_running.return_value = postmaster
    guard.state_handler.config._server_parameters["synchronous_standby_names"] = known

    guard.restart({})

    assert guard.state_handler.sync_handler.set_synchronous_standby_names.mock_calls == calls


def test_a_restart_names_the_action_that_is_in_progress(member):
    guard = member()
    guard._async_executor.scheduled_action = "reinitialize"

    assert guard.restart({}) == (False, "reinitialize already in progress")


@pytest.mark.parametrize(("status", "restarts"), [("sleeping", True), ("zombie", False)])
def test_a_copy_that_was_started_by_hand_can_be_restarted_while_it_runs(member, status, restarts):
    guard = member(b=END + 8)
    guard.state_handler.is_running.return_value = Mock(status=lambda: status)

    assert guard.restart({})[0] is restarts


@pytest.mark.parametrize(
    ("program", "segment_bytes"), [("/missing/pg_waldump", 16 << 20), ("true", 64 << 20)]
)
@pytest.mark.parametrize(
    ("state", "starts"),
    [
        pytest.param({}, True, id="a clean shutdown"),
        pytest.param({"recorded": END + 8}, False, id="WAL after the checkpoint"),
        pytest.param({"b": 4 * PAGE}, False, id="up to the end of a page"),
        pytest.param({"lease": "b", "last": "b", "timeline": 3}, True, id="a successor"),
    ],
)
def test_unreadable_wal_counts_only_up_to_the_checkpoint(
    member, monkeypatch, program, segment_bytes, state, starts
):
    monkeypatch.setattr(rollback_guard.wal, "last_record_end", lambda *_: (2, 9 * PAGE))
    guard = member(**state)
    del guard._position
    guard.state_handler.pgcommand.return_value = program
    guard.state_handler.controldata.return_value = {
        "Bytes per WAL segment": str(segment_bytes),
        "Latest checkpoint's TimeLineID": "2",
        "Latest checkpoint location": f"0/{END - 120:X}",
    }

    assert (guard.recover() == "started") is starts


@pytest.mark.parametrize(
    ("start", "end"),
    [(PAGE - 120, PAGE), (PAGE - 112, PAGE + 32), (4 * PAGE - 112, 4 * PAGE + 48)],
)
def test_a_checkpoint_spans_the_header_of_the_next_page(start, end):
    assert rollback_guard.wal.checkpoint_end(start, segment_bytes=4 * PAGE) == end


@pytest.mark.parametrize(("leader", "starts"), [("b", True), ("a", False)])
def test_a_rewound_or_cloned_copy_starts_only_as_a_standby(member, tmp_path, leader, starts):
    (tmp_path / "backup_label").touch()
    guard = member(lease=leader, last=leader, recorded=END + 8)

    assert (guard.recover() == "started") is starts


@pytest.mark.parametrize(("fork", "expected"), [(END + 8, None), (END - 8, "single-user mode")])
def test_only_a_copy_that_has_diverged_is_prepared_for_a_rewind(
    member, monkeypatch, fork, expected
):
    monkeypatch.setattr(Ha, "_handle_crash_recovery", lambda self: "single-user mode")

    assert member(lease="b", timeline=3, recorded=fork)._handle_crash_recovery() == expected


@pytest.mark.parametrize(("standby", "expected"), [(False, None), (True, "single-user mode")])
def test_a_copy_with_unreadable_wal_first_tries_to_follow(member, monkeypatch, standby, expected):
    monkeypatch.setattr(Ha, "_handle_crash_recovery", lambda self: "single-user mode")
    guard = member(lease="b", timeline=3, standby=standby)
    guard._position = lambda data: rollback_guard.wal.UNKNOWN
    guard._end_of_last_checkpoint = lambda: (2, PAGE)

    assert guard._handle_crash_recovery() == expected
