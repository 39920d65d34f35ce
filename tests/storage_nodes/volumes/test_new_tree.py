"""One syncfs replaces the fsyncs of a new tree only where it promises as much."""

import errno
from unittest.mock import Mock

import pytest

from storage_nodes.volumes import new_tree


@pytest.fixture
def synced_files(tmp_path, monkeypatch):
    def run(kind="ext4", kernel="6.1.0-9", dirty_kib=0, error=None):
        file, synced = tmp_path / "meminfo", []
        monkeypatch.setattr(new_tree, "MEMINFO", file)
        monkeypatch.setattr(new_tree, "sync_directory", synced.append)
        monkeypatch.setattr(new_tree.platform, "release", lambda: kernel)
        monkeypatch.setattr(new_tree.mounts, "mount_of", lambda *_: Mock(kind=kind))
        monkeypatch.setattr(new_tree.linux, "sync_file_system", Mock(side_effect=error))
        with new_tree.made_durable(tmp_path):
            file.write_text(f"Dirty:  {dirty_kib} kB\n")
        assert tmp_path in synced
        return len(synced) - 1

    return run


def test_files_are_synced_one_by_one_unless_syncfs_will_do(synced_files):
    assert synced_files() == 0
    assert synced_files(kind="fuse.mergerfs") == 1
    assert synced_files(kernel="5.15.0") == 1
    assert synced_files(dirty_kib=1 << 20) == 1
    assert synced_files(error=OSError(errno.ENOSYS, "")) == 1


def test_a_failed_syncfs_is_not_retried(synced_files):
    with pytest.raises(OSError, match="lost"):
        synced_files(error=OSError(errno.EIO, "lost"))
