"""Limits are found in nested cgroups of both versions."""

import os

import pytest

from objstore_core.base import host_limits

V1, V2 = "4:memory:/a/b\n2:cpu,cpuacct:/a/b\n0::/\n", "0::/a/b\n"


@pytest.fixture
def tree(tmp_path):
    def make(membership, files):
        for name, text in {"self": membership, **files}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(str(text))
        return tmp_path, tmp_path / "self"

    return make


@pytest.mark.parametrize(
    ("membership", "files", "is_own"),
    [
        (V2, {"a/b/memory.max": 500, "a/memory.max": 900}, True),
        (V2, {"a/b/memory.max": "max", "a/memory.max": 500}, False),
        (V2, {"a/b/memory.max": 900, "a/b/memory.high": 500}, True),
        (
            V1,
            {"memory/a/b/memory.limit_in_bytes": 900, "memory/a/memory.limit_in_bytes": 500},
            False,
        ),
        (V1, {"memory/memory.limit_in_bytes": 500}, True),  # a container sees only its subtree
        ("0::/../x\n", {"memory.max": 500}, True),
        ("nonsense", {"memory.max": 500}, True),
    ],
)
def test_the_lowest_memory_limit_applies(tree, membership, files, is_own):
    paths = tree(membership, files)
    assert host_limits.memory_bytes(*paths) == 500
    assert host_limits.has_own_memory_limit(*paths) == is_own


@pytest.mark.parametrize(
    ("membership", "files", "expected"),
    [
        (V2, {"a/b/cpu.max": "max 100", "a/cpu.max": "250 100"}, 3),
        (V2, {"cpu.max": "10 100"}, 1),
        (V2, {"cpu.max": "1600 100"}, 8),
        (V1, {"cpu/a/b/cpu.cfs_quota_us": 200, "cpu/a/b/cpu.cfs_period_us": 100}, 2),
        (V1, {"cpu/cpu.cfs_quota_us": -1, "cpu/cpu.cfs_period_us": 100}, 8),
    ],
)
def test_cores_are_the_lower_of_quota_and_affinity(tree, monkeypatch, membership, files, expected):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: range(8))
    assert host_limits.cores(*tree(membership, files)) == expected


def test_a_limit_that_only_meminfo_shows_counts(tmp_path, monkeypatch):
    (tmp_path / "meminfo").write_text("MemTotal:         262144 kB\nMemFree:  1024 kB\n")
    monkeypatch.setattr(host_limits, "MEMINFO", tmp_path / "meminfo")

    assert host_limits.memory_bytes(tmp_path, tmp_path / "none") == 256 << 20
