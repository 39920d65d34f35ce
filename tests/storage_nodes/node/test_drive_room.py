"""The room of a drive: set aside when it is asked for, full before it is broken."""

import errno
import os
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from uuid import UUID

import pytest

from objstore_core.base.config import config, override
from objstore_core.base.errors import DriveFull
from storage_nodes.formats.shard_name import JournalName, ShardName
from storage_nodes.node import daemon
from storage_nodes.node.disk import Disk
from storage_nodes.node.drive import DriveLimits
from storage_nodes.volumes import volume
from tests.support import disks
from tests.support.disks import DriveOnDisk, TestDisk
from tests.support.nodes import files_below

NAME = ShardName(UUID("0190a0b0-c0d0-7000-8000-00000000abcd"), 7, 2)


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
def test_a_full_disk_is_full_and_not_broken(
    on_disk: DriveOnDisk, disk: TestDisk, number: int
) -> None:
    disk.fail("write", number)
    with pytest.raises(DriveFull):
        on_disk.drive.create(NAME, "pack", None, b"header")
    disk.faults.clear()

    assert files_below(on_disk.path / "shards") == []
    on_disk.publish(NAME)


def test_room_is_set_aside_when_a_file_is_opened(on_disk: DriveOnDisk) -> None:
    file = on_disk.drive.create(NAME, "shard", 1 << 20, b"")

    found = os.fstat(file.fd.fd)
    assert found.st_blocks * 512 >= 1 << 20
    assert found.st_size == 0


@pytest.mark.parametrize(
    ("size", "available", "free"),
    [(1000 << 30, 60 << 30, 10 << 30), (10 << 30, 5 << 30, 3 << 30), (10 << 30, 1 << 30, 0)],
    ids=["five percent", "two gibibytes", "never negative"],
)
def test_the_reserve_is_five_percent_and_at_least_two_gibibytes(
    tmp_path: Path, disk: TestDisk, size: int, available: int, free: int
) -> None:
    limits = DriveLimits(
        reserve_fraction=0.05, reserve_bytes=2 << 30, trash_s=1e9, trash_fraction=1
    )
    on_disk = DriveOnDisk(tmp_path, limits=limits, disk=disk)
    disk.told_room = (size, available)

    assert on_disk.drive.space().free_bytes == free
    on_disk.close()


def test_the_reserve_is_never_given_away(on_disk: DriveOnDisk, disk: TestDisk) -> None:
    disk.told_room = (1 << 40, 4096)
    with pytest.raises(DriveFull):
        on_disk.drive.create(NAME, "shard", 4097, b"")

    on_disk.drive.create(NAME, "shard", 4096, b"")


@pytest.mark.parametrize(
    ("kind", "purpose", "size"),
    [("jrn", "shard", 1500), ("snap", "moved", 1500), ("snap", "shard", 500)],
)
def test_the_journal_uses_the_reserve(tmp_path, disk, kind, purpose, size):
    limits = DriveLimits(reserve_fraction=0, reserve_bytes=2000, trash_s=1e9, trash_fraction=1)
    on_disk = DriveOnDisk(tmp_path, limits=limits, disk=disk)
    disk.told_room = (1 << 40, 1500)

    file = on_disk.drive.create(JournalName(1, 7, kind), purpose, size, b"")
    on_disk.drive.write(file, 0, [b"bytes"], sync=True)
    for refused in ((file.name, purpose, size + 1), (NAME, "shard", 1)):
        with pytest.raises(DriveFull):
            on_disk.drive.create(*refused, b"")
    on_disk.close()


def test_unfinished_files_count_where_fallocate_reserves_nothing(on_disk, disk, monkeypatch):
    monkeypatch.setattr(disk, "allocate", lambda *_, **__: None)
    disk.told_room = (1 << 40, 3 << 20)
    first = on_disk.drive.create(NAME, "shard", 2 << 20, b"")

    with pytest.raises(DriveFull):
        on_disk.drive.create(NAME, "shard", 2 << 20, b"")
    on_disk.drive.discard(first)
    on_disk.drive.create(NAME, "shard", 2 << 20, b"")


@pytest.mark.parametrize(
    ("inodes", "left", "is_full"), [(9000, 200, True), (9000, 300, False), (0, 0, False)]
)
def test_a_file_system_without_inodes_has_no_room(monkeypatch, inodes, left, is_full):
    found = os.statvfs_result((4096, 4096, 1 << 19, 1 << 18, 1 << 18, inodes, left, left, 0, 255))
    monkeypatch.setattr(os, "fstatvfs", lambda _: found)

    assert (Disk().room(0)[1] < 128 << 20) == is_full


@pytest.mark.parametrize(("reserve", "kept"), [(2048 << 20, 1536 << 20), (128 << 20, 32 << 20)])
def test_what_frees_room_elsewhere_takes_part_of_the_reserve(
    tmp_path: Path, disk: TestDisk, reserve: int, kept: int
) -> None:
    limits = DriveLimits(reserve_fraction=0, reserve_bytes=reserve, trash_s=1e9, trash_fraction=1)
    on_disk = DriveOnDisk(tmp_path, limits=limits, disk=disk)
    disk.told_room = (1 << 40, kept + 400)

    file = on_disk.drive.create(NAME, "moved", 400, b"")
    on_disk.drive.write(file, 0, [b"bytes"], sync=True)
    with pytest.raises(DriveFull):
        on_disk.drive.create(NAME, "moved", 401, b"")
    on_disk.close()


def test_trash_gives_way_also_when_the_reserve_is_in_use(tmp_path: Path, disk: TestDisk) -> None:
    limits = DriveLimits(reserve_fraction=0, reserve_bytes=20_000, trash_s=1e9, trash_fraction=1)
    on_disk = DriveOnDisk(tmp_path, limits=limits, disk=disk)
    others = [ShardName(NAME.segment, 1, index) for index in range(5)]
    for name in others:
        on_disk.publish(name, b"x" * 8192)
        on_disk.drive.trash(name)
    disk.told_room = (1 << 40, 10_000)

    with pytest.raises(DriveFull):  # the disk told of here gains nothing by it
        on_disk.drive.create(NAME, "shard", 4096, b"")

    assert len(files_below(on_disk.path / "trash")) == 5 - 2
    on_disk.close()


def test_a_writer_without_a_descriptor_stops_at_the_reserve(
    on_disk: DriveOnDisk, disk: TestDisk
) -> None:
    file = on_disk.drive.create(NAME, "shard", None, b"")
    disk.told_room = (1 << 40, 0)

    with pytest.raises(DriveFull):
        on_disk.drive.write(file, 0, [b"bytes"], sync=True)


def test_removing_works_on_a_full_drive(on_disk: DriveOnDisk, disk: TestDisk) -> None:
    on_disk.publish(NAME)
    disk.told_room = (1 << 40, 0)

    assert on_disk.drive.trash(NAME)
    assert on_disk.drive.empty_trash(0) == 1


def test_compaction_and_snapshots_may_use_the_last_inodes(tmp_path, monkeypatch):
    limits = DriveLimits(reserve_fraction=0, reserve_bytes=2 << 30, trash_s=1e9, trash_fraction=1)
    on_disk = DriveOnDisk(tmp_path, limits=limits)
    found = os.statvfs_result((4096, 4096, 1 << 24, 1 << 23, 1 << 23, 9999, 200, 200, 0, 255))
    monkeypatch.setattr(os, "fstatvfs", lambda _: found)

    on_disk.drive.create(NAME, "moved", 400, b"")
    on_disk.drive.create(JournalName(1, 7, "snap"), "shard", 400, b"")
    with pytest.raises(DriveFull):
        on_disk.drive.create(NAME, "shard", 400, b"")
    on_disk.close()


def test_a_drive_on_its_own_disk_lends_its_ballast_only_to_free_space(tmp_path, monkeypatch):
    real = volume.describe(tmp_path)
    monkeypatch.setattr(volume, "describe", lambda path: replace(real, device=hash(path)))
    on_disk = DriveOnDisk(tmp_path)
    on_disk.drive.tend_trash(1)
    on_disk.publish(NAME)
    on_disk.restart()

    def disk_usage(_=None):
        return SimpleNamespace(free=(8 << 20) - (on_disk.path / "tmp/run/ballast").stat().st_size)

    monkeypatch.setattr(shutil, "disk_usage", disk_usage)
    on_disk.drive.create(NAME, "moved", None, b"")
    assert disk_usage().free == 0

    file = on_disk.drive.create(JournalName(1, 7, "jrn"), "shard", None, b"")
    on_disk.drive.tend_trash(1)
    assert disk_usage().free == 8 << 20

    on_disk.drive.publish(file)
    assert disk_usage().free == 0

    def rename(*paths, root):
        if not disk_usage().free:
            raise OSError(errno.ENOSPC, "The directory cannot grow")
        Disk().rename(*paths, root=root)

    monkeypatch.setattr(on_disk.disk, "rename", rename)
    assert on_disk.drive.trash(NAME)
    assert disk_usage().free == 0
    on_disk.close()


@pytest.mark.parametrize("has_runner", [True, False])
def test_a_drive_on_the_homes_disk_has_ballast_unless_the_home_has(
    tmp_path, monkeypatch, has_runner
):
    if has_runner:
        (tmp_path / "run").mkdir()
        (tmp_path / "run/ballast").touch()
    with override(nodes={"reserve_bytes": None}):
        found = daemon._home_has_ballast(replace(config(), home=tmp_path))
    monkeypatch.setattr(disks, "Slots", partial(disks.Slots, home_has_ballast=found))
    on_disk = DriveOnDisk(tmp_path)
    on_disk.drive.tend_trash(1)
    on_disk.close()

    assert (on_disk.path / "tmp/run/ballast").exists() != has_runner
