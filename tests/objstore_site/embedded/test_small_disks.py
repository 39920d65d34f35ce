"""Reserves and WAL fit a small disk, and a store starts on a full one."""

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


def test_an_existing_store_starts_on_a_full_disk_by_freeing_its_ballast(tmp_path, monkeypatch):
    home, file = Home(tmp_path), tmp_path / "run" / "ballast"
    home.prepare()
    home.credentials.touch()
    ballast.keep(tmp_path)
    home.prepare()
    size = file.stat().st_size
    monkeypatch.setattr(
        shutil, "disk_usage", lambda _: SimpleNamespace(free=0 if file.exists() else size)
    )

    home.prepare()
    ballast.keep(tmp_path)

    assert not file.exists()
