"""A drive keeps its promises where the file system lacks features."""

import errno
import fcntl
import os
import socket
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from unittest.mock import Mock
from uuid import UUID

import pytest

from objstore_core.base.errors import DriveFenced, DriveFull, ShardExists
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.node import channel, identity, scrub
from storage_nodes.node.disk import OwnedFd
from tests.support import power
from tests.support.disks import DriveOnDisk, TestDisk
from tests.support.volumes import KINDS, mounted, require, volume_of

NAME = ShardName(UUID(int=0xABCD), 1, 0)


class Branches(TestDisk):
    """Each directory is on another branch of a union file system."""

    def rename(self, source, target, *, root):
        if os.path.dirname(source) != os.path.dirname(target):
            raise OSError(errno.EXDEV, "another branch")
        super().rename(source, target, root=root)


@pytest.fixture(
    params=["rename", "copy", *(pytest.param(k, marks=pytest.mark.extended) for k in KINDS)]
)
def limited(request, tmp_path):
    disk = Branches() if request.param == "copy" else TestDisk()
    with ExitStack() as stack:
        if request.param in KINDS:
            (tmp_path / "drive").symlink_to(stack.enter_context(volume_of(request.param, tmp_path)))
        else:
            disk.fail("link", errno.EXDEV if request.param == "copy" else errno.EPERM)
        yield stack.enter_context(closing(DriveOnDisk(tmp_path, disk=disk)))


only_copying = pytest.mark.parametrize("limited", ["copy"], indirect=True)


def content(made, **options):
    return made.drive.read(NAME, 0, 100, **options)


def test_a_pack_takes_appends_through_a_descriptor(limited):
    pack = limited.drive.create(NAME, "pack", None, b"header")
    assert content(limited) == b"header"
    writer = OwnedFd(limited.drive.descriptor(pack))

    limited.disk.write_durably(writer.fd, 6, [b" record"])

    assert content(limited) == b"header record"


def test_one_of_rival_writers_gets_the_name_and_keeps_it(limited):
    def create(number):
        with suppress(ShardExists):
            return limited.drive.create(NAME, "pack", None, b"%d" % number) and b"%d" % number

    with ThreadPoolExecutor(8) as pool:
        [winner] = filter(None, pool.map(create, range(8)))
    limited.publish(NAME, b"late")

    assert content(limited) == winner


def test_a_shard_is_replaced_trashed_and_restored(limited):
    drive = limited.drive
    limited.publish(NAME, b"old")
    drive.publish(drive.create(NAME, "shard", None, b"new"), replace=True)
    assert [one.read_bytes() for one in limited.path.glob("trash/*")] == [b"old"]

    assert drive.trash(NAME)
    assert (drive.names(None, 9), content(limited, trashed=True)) == ([], b"new")
    assert drive.restore(NAME)

    assert (drive.names(None, 9), content(limited)) == ([NAME], b"new")


def test_a_second_owner_is_refused(limited):
    with pytest.raises(identity.DriveRefused):
        Directory(limited.path, limited.cluster)


@only_copying
def test_a_copy_is_durable_before_its_source_is_removed(limited):
    limited.publish(NAME)
    limited.disk.trace.clear()

    limited.drive.trash(NAME)

    steps = [step.partition("/")[0] for step in limited.disk.trace]
    assert steps[steps.index("write trash") + 1 :][:4] == [
        "fsync trash",
        "rename trash",
        "fsync trash",
        "unlink shards",
    ]


@only_copying
@pytest.mark.parametrize("operation", ["trash", "replace"])
def test_an_interrupted_copy_loses_nothing_and_is_removed(limited, operation):
    limited.publish(NAME, b"old")
    drive = limited.drive
    draft = drive.create(NAME, "shard", None, b"new")
    limited.disk.faults |= {"rename": errno.EACCES, "unlink": errno.EACCES}
    with pytest.raises(DriveFenced):
        drive.trash(NAME) if operation == "trash" else drive.publish(draft, replace=True)
    (limited.path / f"{NAME.path}.copy").touch()
    limited.disk.faults.clear()
    drive.fence.take_down()

    limited.restart()
    limited.drive.tend_trash(1)

    assert (content(limited), list(limited.path.rglob("*.copy"))) == (b"old", [])


@only_copying
@pytest.mark.parametrize("limit", ["age", "size", "pressure"])
def test_a_shard_that_does_not_fit_into_the_trash_is_kept_as_long(limited, limit):
    limited.publish(NAME)
    limited.disk.fail("write", errno.ENOSPC)
    trash = limited.drive.trash_bin
    for _ in range(2):
        with pytest.raises(DriveFull):
            limited.drive.trash(NAME)
        limited.drive.tend_trash(1)
    assert limited.drive.stat(NAME)

    {
        "age": lambda: trash.unlink_older(0),
        "size": lambda: trash.shrink(at_most=0),
        "pressure": lambda: trash.shrink(at_most=1 << 40, but_at_least=1),
    }[limit]()

    assert limited.drive.trash(NAME)
    assert limited.drive.stat(NAME) is None


def test_a_lock_follows_the_rules_of_nfs(tmp_path, monkeypatch):
    def flock(fd, operation, real=fcntl.flock):
        if operation & fcntl.LOCK_EX and not fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE:
            raise OSError(errno.EBADF, "not open for writing")
        real(fd, operation)

    monkeypatch.setattr(fcntl, "flock", flock)

    with closing(DriveOnDisk(tmp_path)) as made, pytest.raises(identity.DriveRefused):
        Directory(made.path, made.cluster)


def test_only_a_directory_may_lack_fsync(on_disk, monkeypatch):
    refused = {stat.S_IFDIR}

    def fsync(fd):
        if stat.S_IFMT(os.fstat(fd).st_mode) in refused:
            raise OSError(errno.EINVAL, "not supported")

    monkeypatch.setattr(os, "fsync", fsync)
    on_disk.publish(NAME)
    refused.add(stat.S_IFREG)

    with pytest.raises(DriveFenced):
        on_disk.publish(NAME)


def test_renumbered_inodes_do_not_detach_a_drive(on_disk):
    drive = on_disk.drive
    on_disk.slot._place = identity.Place((0, 1), (0, 2))

    on_disk.slot.look()

    assert on_disk.drive is drive


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["ext4", "xfs"])
@pytest.mark.parametrize("has_links", [True, False])
def test_a_shard_on_mergerfs_survives_a_power_cut(tmp_path, disk, kind, has_links):
    require("mergerfs")
    power.need(kind)
    if not has_links:
        disk.fail("link", errno.EPERM)
    with power.file_system(kind) as branch:
        with (
            mounted(tmp_path / "drive", "mergerfs", "-o", "minfreespace=1M", branch.root),
            closing(DriveOnDisk(tmp_path, disk=disk)) as made,
        ):
            made.publish(NAME)
            branch.cut()
        branch.restore()

        assert (branch.root / NAME.path).read_bytes() == b"bytes"


def test_a_shard_is_sent_without_sendfile(on_disk, monkeypatch):
    on_disk.publish(NAME)
    file = OwnedFd(on_disk.drive.open(NAME)[0])
    monkeypatch.setattr(os, "sendfile", Mock(side_effect=OSError(errno.EINVAL, "not supported")))
    node, client = socket.socketpair()

    with node, client:
        channel.ChannelServer._send_file(Mock(_socket=node), file.fd, 1, 4)

        assert client.recv(100) == channel.RESPONSE.pack(3) + b"yte"


async def test_a_scrub_reads_through_the_cache_if_direct_reads_fail(on_disk, monkeypatch):
    def preadv(fd, *rest, real=os.preadv):
        if fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_DIRECT:
            raise OSError(errno.EINVAL, "not supported")
        return real(fd, *rest)

    on_disk.publish(NAME)
    monkeypatch.setattr(os, "preadv", preadv)
    reader = await scrub._Uncached(on_disk.drive).open(NAME)

    assert await reader.read(0, 5) == b"bytes"
