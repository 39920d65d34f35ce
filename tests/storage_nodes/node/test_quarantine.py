"""A quarantined file outlasts its name, with hard links and without."""

import errno
import os
import shutil
from contextlib import closing
from uuid import UUID

import pytest

from objstore_core.base.errors import DriveFenced, DriveFull, OperationAborted, ShardCorrupt
from storage_nodes.formats.shard_name import ShardName
from tests.support.disks import DriveOnDisk

NAME = ShardName(UUID(int=0xABCD), 1, 0)
without_links = pytest.mark.parametrize("made", ["copies"], indirect=True)


@pytest.fixture(params=["links", "copies"])
def made(request, tmp_path):
    with closing(DriveOnDisk(tmp_path)) as one:
        one.publish(NAME, b"first")
        if request.param == "copies":
            one.disk.fail("link", errno.EPERM)
        yield one


def quarantined(made):
    return {file.parent.name: file.read_bytes() for file in made.path.glob("quarantine/*/*")}


def test_each_file_of_one_name_is_kept_once(made):
    drive = made.drive
    for successor in (b"second", b"third"):
        assert drive.quarantine(NAME, "why")
        assert drive.quarantine(NAME, "why")
        drive.publish(drive.create(NAME, "shard", None, successor), replace=True)
    drive.trash_bin.unlink_older(0)

    assert quarantined(made) == {"why": b"first", "why-2": b"second"}


def test_directories_that_the_operator_deleted_are_synced_again(made):
    made.drive.quarantine(NAME, "why")
    shutil.rmtree(made.path / "quarantine")
    made.disk.trace.clear()

    made.drive.quarantine(NAME, "why")

    assert made.disk.trace[-3:] == ["fsync quarantine/why", "fsync quarantine", "fsync ."]


@pytest.mark.parametrize("reason", ["", "..", "a/b", "why\n"])
def test_a_reason_is_no_path(made, reason):
    with pytest.raises(ValueError, match="A reason consists of"):
        made.drive.quarantine(NAME, reason)

    assert not (made.path / "quarantine").exists()


def test_a_file_in_place_of_the_directory_does_not_fence_the_drive(made):
    (made.path / "quarantine").touch()

    with pytest.raises(OperationAborted, match="into quarantine/: Not a directory"):
        made.drive.quarantine(NAME, "why")

    assert not made.drive.fence.is_up


@pytest.mark.parametrize(
    ("operation", "answer"), [("mkdir", OperationAborted), ("fsync", DriveFenced)]
)
def test_a_wrong_permission_fences_the_drive_only_in_a_sync(made, operation, answer):
    made.disk.fail(operation, errno.EACCES)

    with pytest.raises(answer):
        made.drive.quarantine(NAME, "why")

    assert made.drive.fence.is_up == (answer is DriveFenced)


@without_links
def test_a_copy_that_does_not_fit_is_refused(made):
    made.disk.fail("write", errno.ENOSPC)

    with pytest.raises(DriveFull):
        made.drive.quarantine(NAME, "why")

    assert (quarantined(made), made.drive.fence.is_up) == ({}, False)


@without_links
def test_a_bad_sector_does_not_fence_the_drive(made, monkeypatch):
    def pread(*_):
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "pread", pread)

    with pytest.raises(ShardCorrupt):
        made.drive.quarantine(NAME, "why")

    assert (quarantined(made), made.drive.fence.is_up) == ({}, False)
