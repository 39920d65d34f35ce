"""A drive keeps no folders of shards that are gone, and removes none that is in use."""

import shutil
from uuid import UUID

import pytest

from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild import directories

NAME, NEIGHBOUR = (ShardName(UUID(int=1), 1, index) for index in (0, 1))
COUSIN = ShardName(UUID(int=0x101), 1, 0)


def folders(on_disk):
    found = (on_disk.path / "shards").rglob("??")
    return sorted(str(path.relative_to(on_disk.path)) for path in found)


def trashed(on_disk, name):
    on_disk.publish(name)
    on_disk.drive.trash(name)


def purge_before(monkeypatch, on_disk, operation, path=None):
    real = getattr(on_disk.disk, operation)

    def purging(first, *arguments, **options):
        if path in (None, first):
            on_disk.drive.empty_trash(0)
        return real(first, *arguments, **options)

    monkeypatch.setattr(on_disk.disk, operation, purging)


@pytest.mark.parametrize("kept", [[], [NEIGHBOUR], [COUSIN]])
def test_a_purge_removes_the_folders_that_nothing_else_is_in(on_disk, kept):
    for name in kept:
        on_disk.publish(name)
    trashed(on_disk, NAME)

    on_disk.drive.empty_trash(0)

    assert folders(on_disk) == [path for name in kept for path in ("shards/01", name.folder)]
    assert on_disk.drive.names(None, 10) == kept
    assert (on_disk.path / "shards").is_dir()


def test_an_abandoned_write_leaves_no_folder(on_disk):
    on_disk.drive.discard(on_disk.drive.create(NAME, "shard", None, b"bytes"))

    assert folders(on_disk) == []


def test_a_folder_that_is_made_again_is_made_durable_again(on_disk, disk):
    trashed(on_disk, NAME)
    on_disk.drive.empty_trash(0)
    disk.trace.clear()

    on_disk.publish(NEIGHBOUR)

    assert {"fsync shards/01/00", "fsync shards/01", "fsync shards"} <= set(disk.trace)


@pytest.mark.parametrize("purpose", ["shard", "pack"])
@pytest.mark.parametrize(
    ("name", "step"), [(NEIGHBOUR, ["link_open_file"]), (COUSIN, ["mkdir", COUSIN.folder])]
)
def test_a_purge_does_not_disturb_a_publication(on_disk, monkeypatch, name, step, purpose):
    trashed(on_disk, NAME)
    purge_before(monkeypatch, on_disk, *step)

    on_disk.drive.publish(on_disk.drive.create(name, purpose, None, b"bytes"))

    assert on_disk.drive.stat(NAME) is None
    assert on_disk.drive.read(name, 0, 5) == b"bytes"


def test_a_listing_passes_over_a_folder_that_is_removed_meanwhile(on_disk, monkeypatch):
    trashed(on_disk, NAME)
    on_disk.publish(COUSIN)
    purge_before(monkeypatch, on_disk, "open_folder", NAME.folder)

    assert on_disk.drive.names(None, 10) == [COUSIN]
    assert NAME.folder not in folders(on_disk)


def test_a_rebuild_makes_removed_folders_durable_again(on_disk, monkeypatch, tmp_path_factory):
    trashed(on_disk, NAME)
    copy = shutil.copytree(on_disk.path, tmp_path_factory.mktemp("copy") / "drive")
    shutil.rmtree(copy / "shards/01")
    synced = []
    monkeypatch.setattr(directories, "sync_directory", synced.append)
    directory = directories.Directory(copy, on_disk.cluster)
    directory.survey()

    directory.restore(NAME)

    assert (copy / NAME.path).exists()
    assert synced == [copy / path for path in (NAME.folder, "shards/01", "shards")]
