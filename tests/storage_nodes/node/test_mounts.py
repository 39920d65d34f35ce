"""Telling unmounted, new, failing and hanging disks apart."""

import errno
import os
from pathlib import Path

import pytest

from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import mounts, probe
from storage_nodes.volumes.mounts import Mount, Position


@pytest.mark.parametrize(
    ("before", "now", "is_unmounted", "is_new"),
    [
        ("/", "/", False, True),
        ("/", None, True, False),
        (None, None, False, False),
        (None, "/", False, True),
        # In a container: the host's disk is not mounted, or the volume is a new one.
        ("/", "/mnt/disk", True, False),
        ("/data", "/mnt/disk/data", True, False),
        ("/volumes/a/_data", "/volumes/b/_data", False, True),
    ],
)
def test_an_empty_path_is_judged_by_its_mount(
    tmp_path, monkeypatch, before, now, is_unmounted, is_new
):
    def mount(root):
        monkeypatch.setattr(mounts, "table", lambda: [Mount(tmp_path, Path(root))] if root else [])

    (tmp_path / "lost+found").mkdir()
    mount(before)
    recorded = Position.of(tmp_path / "drive")
    mount(now)

    assert recorded.is_unmounted() == is_unmounted
    assert mounts.is_on_empty_disk(tmp_path / "drive", recorded) == is_new
    (tmp_path / "photos").mkdir()
    assert not mounts.is_on_empty_disk(tmp_path / "drive", recorded)


@pytest.mark.parametrize(
    ("before", "now", "is_uncovered"),
    [
        (("/@data", "disk", False), ("/mnt/data", "system", True), True),
        (("/@data", "disk", False), ("/mnt/data", "system", False), True),
        (("/data", "disk", False), ("/data", "system", True), True),
        (("/@data", "subvolume", True), ("/@/data", "root subvolume", True), True),
        (("/srv/a/data", "subvolume", True), ("/srv/b/data", "system", True), True),
        (("/volumes/a/data", "disk", False), ("/volumes/b/data", "new disk", False), False),
        (("/@data", "", None), ("/mnt", "system", True), True),  # a record of version 1
        (("/@data", "disk", False), ("/@data", "disk", False), False),
        (("/@data", "disk", False), ("/@data", "new disk", False), False),
        (("/@data", "disk", False), ("", "new disk", False), False),
        (("/volumes/a/_data", "system", True), ("/volumes/a/_data", "reinstalled", True), False),
    ],
)
def test_a_container_tells_an_unmounted_subvolume_by_its_file_system(before, now, is_uncovered):
    def position(root, *identity):
        return Position("/data/drive", "/data", f"{root}/drive", *identity)

    assert position(*before).is_uncovered_at(position(*now)) == is_uncovered


def test_a_file_system_has_one_identity_for_all_its_paths():
    if not (identity := mounts.file_system_id(Path("/dev/shm"))):
        pytest.skip("this kernel gives a tmpfs no identity")

    assert mounts.file_system_id(Path("/dev/shm/not/yet")) == identity
    assert mounts.file_system_id(Path("/")) != identity
    assert mounts.file_system_id(Path("/proc")) == ""


def test_paths_that_fail_or_hang_are_named(tmp_path, monkeypatch):
    monkeypatch.setenv("STORE_HANGING_PATHS", "{}")
    hanging, file = tmp_path / "hanging", tmp_path / "file"
    file.touch()
    hanging.mkdir()
    os.mkfifo(hanging / IDENTITY)
    with monkeypatch.context() as patch:
        patch.setattr(probe, "TIMEOUT_S", 0.1)
        assert probe.errors([hanging]) == {hanging: probe.HANGS}

    found = probe.errors([tmp_path, tmp_path / "absent", file, hanging / "inner"])

    assert found == {file: errno.ENOTDIR, hanging / "inner": probe.HANGS}
