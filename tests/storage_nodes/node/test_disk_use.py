"""A node measures its files as `du` does."""

import errno
import os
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

    found = disk_use.measure(tmp_path)[0] + disk_use.measure(drive)[0]

    large = sorted(one["kind"] for one in found if one["bytes"] >= 1 << 20)
    assert large == ["database", "journal", "other", "shards"]
    expected = int(subprocess.check_output(["du", "-sB1", tmp_path]).split()[0])
    assert sum(one["bytes"] for one in found) == pytest.approx(expected, rel=0.02)


@pytest.mark.parametrize(
    ("folder", "number", "is_complete"),
    [
        ("", errno.EIO, False),
        ("shards", errno.EACCES, False),
        ("shards/aa", errno.EIO, False),
        ("shards/aa", errno.ENOENT, True),
        ("lost+found", errno.EACCES, True),
    ],
)
def test_an_unreadable_directory_is_reported(tmp_path, monkeypatch, folder, number, is_complete):
    def listdir(path, real=os.listdir):
        if str(path) == str(tmp_path / folder):
            raise OSError(number, os.strerror(number), path)
        return real(path)

    (tmp_path / folder).mkdir(parents=True, exist_ok=True)
    monkeypatch.setattr(os, "listdir", listdir)

    assert disk_use.measure(tmp_path)[1] == is_complete
