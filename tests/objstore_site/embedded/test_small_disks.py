"""Reserves and WAL fit a small disk, and a store starts on a full one."""

import os
import shutil
from types import SimpleNamespace

import pytest

from objstore_core.base.config import Config
from objstore_site.embedded.postgres import wal_settings
from objstore_site.home import ballast
from objstore_site.home.directory import Home

GIB = 1 << 30


@pytest.mark.parametrize(
    ("given", "size", "expected"),
    [
        ("", GIB // 2, GIB // 10),
        ("", 2 * GIB, GIB // 8),
        ("", 4 * GIB, GIB // 2),
        ("", 20 * GIB, 2 * GIB),
        ("", 100 * GIB, 5 * GIB),
        ("2GiB", GIB, 2 * GIB),
    ],
)
def test_only_the_default_reserve_shrinks_with_the_disk(given, size, expected):
    assert Config.from_env({"OBJSTORE_NODES_RESERVE_BYTES": given}).nodes.reserve(size) == expected


def test_the_wal_is_limited_on_a_small_or_full_disk():
    assert set(wal_settings(GIB, GIB).values()) == {"64MB"}
    assert wal_settings(100 * GIB, 0) == {"max_wal_size": "32MB", "min_wal_size": "32MB"}
    assert wal_settings(100 * GIB, 50 * GIB) == {}


class SharedDisk:
    """Another program takes whatever is free."""

    total, usable = 2 * GIB, GIB

    def __init__(self, file):
        self.file = file

    @property
    def free(self):
        return self.usable - self.file.stat().st_size

    def fill(self):
        self.usable -= self.free


@pytest.fixture
def shared(tmp_path, monkeypatch):
    Home(tmp_path).prepare()
    Home(tmp_path).credentials.touch()
    disk = SharedDisk(tmp_path / "run" / "ballast")
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    return disk


def test_an_existing_store_starts_again_and_again_on_a_full_disk(tmp_path, shared):
    ballast.keep(tmp_path)
    for _ in range(5):
        shared.fill()
        Home(tmp_path).prepare()
        ballast.keep(tmp_path)
        assert shared.free > 20 << 20
        ballast.refill(tmp_path)


def test_another_program_cannot_drain_the_ballast_of_a_running_store(tmp_path, shared):
    ballast.keep(tmp_path)
    for _ in range(50):
        shared.fill()
        ballast.tend(tmp_path)
    assert shared.file.stat().st_size == 24 << 20

    shared.usable = GIB
    ballast.tend(tmp_path)
    assert shared.file.stat().st_size == 32 << 20


def test_the_ballast_is_written_where_fallocate_reserves_nothing(tmp_path, shared, monkeypatch):
    monkeypatch.setattr(os, "posix_fallocate", lambda fd, at, size: os.ftruncate(fd, at + size))

    ballast.keep(tmp_path)

    assert shared.file.stat().st_blocks * 512 >= shared.file.stat().st_size == 32 << 20


def test_a_start_that_may_have_to_create_the_database_gets_the_ballast(tmp_path, shared):
    ballast.keep(tmp_path)
    shared.usable = 100 << 20

    Home(tmp_path).prepare()
    ballast.keep(tmp_path)

    assert shared.free == 100 << 20


def test_inodes_are_held_for_the_journal_and_for_restarts(tmp_path, shared, monkeypatch):
    def statvfs(_):
        held = len(list(tmp_path.glob("run/inodes/*")))
        return SimpleNamespace(f_files=10_000, f_favail=usable - held)

    usable, seen = 1000, []
    monkeypatch.setattr(os, "statvfs", statvfs)
    ballast.keep(tmp_path)
    for step in [ballast.tend] * 20 + [ballast.release_if_needed]:
        usable -= statvfs(tmp_path).f_favail
        step(tmp_path)
        seen.append(statvfs(tmp_path).f_favail)

    assert (seen[0], seen[-2], seen[-1]) == (8, 0, 64)


@pytest.mark.parametrize(
    ("reserve", "free", "is_kept"),
    [(None, 50 * GIB, True), (GIB, 50 * GIB, True), (16 << 20, 50 * GIB, False), (0, GIB, True)],
)
def test_only_a_tiny_reserve_puts_the_ballast_off(tmp_path, monkeypatch, reserve, free, is_kept):
    Home(tmp_path).prepare()
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=99 * GIB, free=free))

    ballast.adopt(tmp_path, reserve)

    sizes = [file.stat().st_size for file in tmp_path.glob("run/ballast")]
    assert sizes == ([ballast.SIZE_BYTES] if is_kept else [])
