"""What a volume supports, and which disks it lies on."""

import errno
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock
from uuid import uuid4

import pytest

from storage_nodes.node.identity import format_drive
from storage_nodes.volumes import block_devices, failure_domains, mounts, scratch, volume
from tests.support.volumes import mounted, require, volume_of


def test_a_new_directory_is_tried_in_its_parent_without_a_trace(tmp_path):
    found = volume.capabilities(tmp_path / "new/drive")

    assert (found.missing, found.error_number, os.listdir(tmp_path)) == ((), 0, [])


def test_concurrent_probes_report_nothing_as_missing(tmp_path):
    with ThreadPoolExecutor(4) as pool:
        assert {one.missing for one in pool.map(volume.capabilities, [tmp_path] * 40)} == {()}


def test_what_a_killed_probe_leaves_is_ignored_and_removed(tmp_path):
    left = tmp_path / f"{scratch.PREFIX}0"
    (left / "directory").mkdir(parents=True)

    format_drive(tmp_path, uuid4())
    volume.capabilities(tmp_path)

    assert not left.exists()


@pytest.mark.parametrize(
    ("call", "number", "expected"),
    [
        ("link", errno.EPERM, (False, 0)),
        ("link", errno.ENOSPC, (None, errno.ENOSPC)),
        ("mkdir", errno.EROFS, (None, errno.EROFS)),
        ("mkdir", errno.EACCES, (None, errno.EACCES)),
    ],
)
def test_only_a_refused_feature_is_missing(tmp_path, monkeypatch, call, number, expected):
    with monkeypatch.context() as patch:
        patch.setattr(os, call, Mock(side_effect=OSError(number, "refused")))
        found = volume.capabilities(tmp_path)

    assert (found.hard_links, found.error_number) == expected


@pytest.mark.extended
@pytest.mark.parametrize(
    ("kind", "missing"),
    [
        ("docker-desktop", ("Unix sockets",)),
        ("nfs-locks", ()),
        ("no-hard-links", ("hard links",)),
        ("fixed-owner", ("Unix sockets", "changes of owner and mode")),
    ],
)
def test_what_a_mount_lacks_is_found(tmp_path, kind, missing):
    with volume_of(kind, tmp_path) as path:
        assert volume.capabilities(path).missing == missing


@pytest.mark.parametrize(
    ("device", "disks"),
    [
        ("sda", ("sda",)),
        ("sda1", ("sda",)),
        ("dm-0", ("sda",)),
        ("dm-1", ("sda", "sdb")),
        ("md0p1", ("sda", "sdb")),
        ("nvme0n2", ("nvme0",)),
        ("zd0", ()),
        ("absent", ()),
    ],
)
def test_a_device_is_followed_to_its_disks(tmp_path, monkeypatch, device, disks):
    below = {"dm-0": ["sda/sda1"], "md0": ["sda/sda2", "sdb"], "dm-1": ["md0"]}
    (tmp_path / "dev/block").mkdir(parents=True)
    for name in ("sda", "sdb", "nvme0n2", "zd0", *below, "sda/sda1", "sda/sda2", "md0/md0p1"):
        (tmp_path / name / ("partition" if "/" in name else "slaves")).mkdir(parents=True)
        (tmp_path / "dev/block" / Path(name).name).symlink_to(tmp_path / name)
        for member in below.get(name, ()):
            (tmp_path / name / "slaves" / Path(member).name).symlink_to(tmp_path / member)
    monkeypatch.setattr(block_devices, "SYSFS", tmp_path)

    assert block_devices.disks_of(mounts.Mount(Path("/"), Path("/"), device)) == disks


def test_the_datasets_of_a_pool_share_disks_and_space(monkeypatch):
    table = [
        mounts.Mount(Path("/", name), Path("/"), f"0:{number}", kind="zfs", source=name)
        for number, name in enumerate(["tank/a", "tank/b", "other"])
    ]
    monkeypatch.setattr(mounts, "table", lambda: table)

    a, b, other = (volume.describe(one.point) for one in table)

    assert a.device == b.device != other.device
    assert a.disks == b.disks != other.disks


@pytest.mark.extended
def test_btrfs_subvolumes_are_one_volume(tmp_path):
    require("mkfs.btrfs")
    subprocess.run(["truncate", "-s", "200M", tmp_path / "image"], check=True)
    subprocess.run(["mkfs.btrfs", "-q", tmp_path / "image"], check=True)
    with mounted(tmp_path / "pool", "mount", "-o", "loop", tmp_path / "image") as pool:
        subprocess.run(["btrfs", "subvolume", "create", pool / "share"], check=True)

        assert volume.describe(pool / "share") == volume.describe(pool)
        assert len(volume.describe(pool).disks) == 1


def test_volumes_with_a_disk_in_common_fail_together():
    volumes = [(1, ["sda"]), (2, ["sdb"]), (3, ["sda", "sdb"]), (4, ["sdc"]), (5, []), (6, [])]

    assert failure_domains.group(volumes) == {1: 1, 2: 1, 3: 1, 4: 4, 5: 5, 6: 6}
