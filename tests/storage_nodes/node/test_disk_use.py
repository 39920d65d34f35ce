"""A node measures its files as `du` does."""

import subprocess

import pytest

from storage_nodes.node import disk_use


def test_each_file_counts_once_and_under_its_kind(tmp_path):
    drive = tmp_path / "drives" / "one"
    shard = drive / "shards/aa/bb/shard"
    for file in (shard, drive / "journal/file", drive / "objstore.json", tmp_path / "postgresql/a"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(b"x" * (1 << 20))
    (drive / "quarantine").mkdir()
    (drive / "quarantine" / "shard").hardlink_to(shard)

    found = disk_use.measure(tmp_path) + disk_use.measure(drive)

    large = sorted(one["kind"] for one in found if one["bytes"] >= 1 << 20)
    assert large == ["database", "journal", "other", "shards"]
    expected = int(subprocess.check_output(["du", "-sB1", tmp_path]).split()[0])
    assert sum(one["bytes"] for one in found) == pytest.approx(expected, rel=0.02)
