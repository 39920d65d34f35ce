"""The order in which a node sends runs to its disk."""

import fcntl
import os
import threading

import pytest

from storage_nodes.node import prefetch

MIB = 1 << 20


@pytest.fixture
def advised(monkeypatch):
    """The first MiB of each range that went to the disk."""
    found = []
    monkeypatch.setattr(prefetch, "_advise", lambda _, a, b: a < b and found.append(a // MIB))
    return found


def _open():
    return os.open(os.devnull, os.O_RDONLY), 100 * MIB


@pytest.mark.parametrize("nodes", [1, 2])
def test_long_runs_take_turns_in_steps_and_a_short_one_passes_them(
    advised, monkeypatch, tmp_path, nodes
):
    is_waiting, may_go = threading.Event(), threading.Event()

    def wait_for(fd, offset):
        if offset < MIB:
            is_waiting.set()
            may_go.wait(60)
        return 0.01

    monkeypatch.setattr(prefetch, "_wait_for", wait_for)
    monkeypatch.setattr(prefetch, "MAX_WAIT_S", 60)
    queues = [prefetch.Prefetcher(lock=tmp_path / "disk.turn") for _ in range(nodes)]
    runs = [queues[0].submit(_open, 0, 5 * MIB)]
    is_waiting.wait(60)
    runs.append(queues[-1].submit(_open, 97 * MIB, 5 * MIB))
    queues[0].submit(_open, 50 * MIB, 3 * MIB).result(60)
    may_go.set()

    assert [run.result(60) for run in runs] == pytest.approx([0.05, 0.03])
    assert advised == [0, 1, 50, 2, 3, 4, 97, 98, 99]


def test_a_turn_ends_early_on_a_failing_disk(advised, monkeypatch):
    monkeypatch.setattr(prefetch, "_wait_for", lambda *_: prefetch.MAX_TURN_S)
    prefetch.Prefetcher().submit(_open, 0, 16 * MIB).result(60)
    assert advised == [0, 1]


def test_nothing_is_read_ahead_while_the_disk_outruns_a_hard_disk(advised, monkeypatch):
    readings = iter([(0, 0), (100, 0.1), (101, 0.2), (200, 2)])

    def activity(_):
        mib, busy_s = next(readings)
        return prefetch.block_devices.Activity(0, mib * MIB, busy_s)

    monkeypatch.setattr(prefetch.block_devices, "activity", activity)
    disk = prefetch.Prefetcher()
    for at in range(3):
        disk.submit(_open, at * MIB, MIB).result(60)
    assert advised == [2]


@pytest.mark.parametrize("held", ["disk.turn", "disk.next"])
def test_a_paused_node_delays_only_one_run_of_its_neighbour(advised, monkeypatch, tmp_path, held):
    monkeypatch.setattr(prefetch, "_wait_for", lambda *_: 0.01)
    disk = prefetch.Prefetcher(lock=tmp_path / "disk.turn")
    with (tmp_path / held).open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for wait_s in (0.01, 600):
            monkeypatch.setattr(prefetch, "MAX_WAIT_S", wait_s)
            disk.submit(_open, 0, 5 * MIB).result(60)
    assert advised == [0, 1, 2, 3, 4] * 2
