"""A drive takes writes only after bytes have been written to it and read back."""

import errno
from uuid import UUID

import pytest

from storage_nodes.formats.shard_name import ShardName
from storage_nodes.node import drive

NAME = ShardName(UUID(int=1), 1, 0)


@pytest.mark.parametrize("step", ["create", "allocate", "link", "write_durably"])
def test_a_drive_that_fails_names_the_cause_and_serves_reads_until_it_passes(on_disk, disk, step):
    on_disk.publish(NAME)
    disk.fail(step, errno.ESTALE)

    for _ in range(2):
        on_disk.restart()
        line = on_disk.slot.describe()
        assert (line["state"], on_disk.drive.space().is_fenced) == ("fenced", True)
        assert line["reason"].startswith("ESTALE at the write test")
        assert on_disk.drive.read(NAME, 0, 9) == b"bytes"
    disk.faults.clear()
    on_disk.restart()

    assert on_disk.slot.describe()["state"] == "serving"


def test_a_drive_that_drops_writes_fails(on_disk, disk, monkeypatch):
    monkeypatch.setattr(disk, "write_durably", lambda *_: 4096)

    on_disk.restart()

    assert "differ" in on_disk.drive.fence.reason


def test_a_full_drive_deletes_and_is_tested_when_it_has_space(on_disk, disk, monkeypatch):
    monkeypatch.setattr(drive, "_REPEAT_WRITE_TEST_S", 0)
    on_disk.publish(NAME)
    disk.fail("allocate", errno.ENOSPC)
    on_disk.restart()
    assert on_disk.drive.trash(NAME)

    disk.faults = {"write_durably": errno.ESTALE}
    on_disk.slot.look()

    assert on_disk.drive.fence.is_up


def test_a_healthy_drive_is_tested_once_and_keeps_no_file_of_it(on_disk, disk):
    (on_disk.path / "shards/write-test").write_text("left by a killed node")
    on_disk.restart()
    disk.trace.clear()

    on_disk.slot.look()

    assert (on_disk.drive.fence.is_up, disk.trace, list(on_disk.path.glob("*/*"))) == (
        False,
        [],
        [],
    )
