"""A fence lifts by itself only if its cause cannot have lost data."""

import errno
from contextlib import closing
from uuid import uuid4

import pytest

from objstore_core.base.errors import DriveFenced
from storage_nodes.formats.shard_name import ShardName
from tests.support.disks import DriveOnDisk


@pytest.fixture
def made(tmp_path):
    with closing(DriveOnDisk(tmp_path)) as made:
        yield made


def fail(made, operation, number):
    made.disk.fail(operation, number)
    with pytest.raises(DriveFenced):
        made.publish(ShardName(uuid4(), 1, 0))
    made.disk.faults.clear()


@pytest.mark.parametrize(
    ("operation", "number", "lifts"),
    [
        ("link", errno.EROFS, True),
        ("link", errno.EACCES, True),
        ("link", errno.EIO, False),
        ("fsync", errno.EROFS, False),
    ],
)
def test_the_cause_decides(made, operation, number, lifts):
    fail(made, operation, number)

    made.restart()

    assert made.drive.fence.is_up != lifts
    assert (made.path / "fence").exists() != lifts


def test_it_stays_while_the_test_write_fails(made):
    fail(made, "link", errno.EROFS)
    made.disk.fail("write", errno.EROFS)

    made.restart()

    assert made.drive.fence.is_up


def test_a_harmless_error_does_not_hide_a_harmful_one(made):
    for number in (errno.EACCES, errno.EIO, errno.EACCES):
        made.drive.report_error(ShardName(uuid4(), 1, 0), number)

    made.restart()

    assert made.drive.fence.is_up
