"""Which directories `cluster consolidate` deletes, and what it saves from them."""

import json
import shutil
from unittest.mock import Mock

import pytest
from django.db.models.functions import Now

from objstore_core.base.errors import (
    InvalidRequest,
    OperationAborted,
)
from objstore_core.base.names import new_id
from objstore_site.hosts.consolidation import consolidate
from storage_nodes.cluster import default_policy
from storage_nodes.models import Drive, KeptShard
from storage_nodes.node import one_drive
from storage_nodes.node.identity import IDENTITY
from tests.objstore_site.home.drives.conftest import prepare

pytestmark = pytest.mark.django_db


def write_identity(home, path, uuid):
    identity = json.loads((one_drive.drive_path(home) / IDENTITY).read_text())
    (path / IDENTITY).write_text(json.dumps(identity | {"drive": str(uuid)}))


def drained_drive_with_unknown_files(home):
    prepare()
    kept, path = Drive.objects.get(), home / "drives/node-2/drive-1"
    drive = Drive.objects.create(
        uuid=new_id(), node=kept.node, path=path, state=Drive.State.REMOVED, drained_at=Now()
    )
    for name in ("quarantine/unknown-segment/linked", "shards/aa/bb/kept", "shards/aa/bb/garbage"):
        (path / name).parent.mkdir(parents=True, exist_ok=True)
        (path / name).write_text(name)
    write_identity(home, path, drive.uuid)
    for name in ("kept", "deleted-by-the-operator"):
        place = {"epoch": 1, "index": 0, "drive": drive.pk, "path": f"shards/aa/bb/{name}"}
        KeptShard.objects.create(id=new_id(), segment_id=new_id(), reason="replaced-copy", **place)
    return drive, one_drive.drive_path(home) / "quarantine"


def test_consolidation_moves_quarantined_files_to_the_remaining_drive(single, home):
    drive, quarantine = drained_drive_with_unknown_files(home)

    consolidate(print, actor="test")

    moved = {str(file.relative_to(quarantine)): file.read_text() for file in quarantine.glob("*/*")}
    assert moved == {
        f"unknown-segment-drive-{drive.pk}/linked": "quarantine/unknown-segment/linked",
        f"replaced-copy-in-place-drive-{drive.pk}/kept": "shards/aa/bb/kept",
    }
    assert not drive.path.exists()
    assert not KeptShard.objects.exists()


def test_consolidation_moves_the_kept_files_of_each_drive_that_had_the_path(single, home):
    earlier, quarantine = drained_drive_with_unknown_files(home)
    later = Drive.objects.create(
        uuid=new_id(), node=earlier.node, path=earlier.path, state=earlier.state, drained_at=Now()
    )
    KeptShard.objects.update(drive=later.pk)

    consolidate(print, actor="test")

    assert [file.read_text() for file in quarantine.glob("*/kept")] == ["shards/aa/bb/kept"]
    assert not KeptShard.objects.exists()


def test_consolidation_keeps_an_undrained_drive_at_a_drained_ones_path(single, home):
    earlier, _ = drained_drive_with_unknown_files(home)
    later = Drive.objects.create(
        uuid=new_id(), node=earlier.node, path=earlier.path, state=earlier.state
    )
    write_identity(home, earlier.path, later.uuid)

    consolidate(print, actor="test")

    assert (earlier.path / "shards/aa/bb/garbage").exists()


@pytest.mark.parametrize("found", ["older", "unknown", "none"])
def test_consolidation_keeps_a_directory_that_names_no_drained_drive(single, home, found):
    older, _ = drained_drive_with_unknown_files(home)
    Drive.objects.create(
        uuid=new_id(), node=older.node, path=older.path, state=older.state, drained_at=Now()
    )
    if found == "older":
        Drive.objects.filter(pk=older.pk).update(drained_at=None)
    elif found == "unknown":
        write_identity(home, older.path, new_id())
    else:
        (older.path / IDENTITY).unlink()
    said = []

    consolidate(said.append, actor="test")

    assert (older.path / "shards/aa/bb/garbage").exists()
    assert said[-1].startswith(f"Kept {older.path}, because its {IDENTITY} names no drained drive.")


def test_consolidation_finishes_an_interrupted_deletion(single, home, monkeypatch):
    drive, _ = drained_drive_with_unknown_files(home)
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "rmtree", Mock(side_effect=InterruptedError))
        with pytest.raises(InterruptedError):
            consolidate(print, actor="test")
    assert (drive.path / IDENTITY).exists()

    consolidate(print, actor="test")

    assert not drive.path.parent.exists()


def test_consolidation_does_not_replace_a_quarantined_file_with_a_kept_one(single, home):
    drive, quarantine = drained_drive_with_unknown_files(home)
    (drive.path / "quarantine/replaced-copy").mkdir()
    (drive.path / "quarantine/replaced-copy/kept").write_text("before a repair")

    consolidate(print, actor="test")

    moved = {file.read_text() for file in quarantine.glob("*/kept")}
    assert moved == {"before a repair", "shards/aa/bb/kept"}


def test_consolidation_keeps_a_drive_whose_quarantine_cannot_be_moved(single, home):
    drive, quarantine = drained_drive_with_unknown_files(home)
    quarantine.touch()

    with pytest.raises(OperationAborted, match="was not deleted"):
        consolidate(print, actor="test")

    assert (drive.path / "quarantine/unknown-segment/linked").exists()
    assert (drive.path / "shards/aa/bb/kept").exists()


def test_drives_outside_the_home_are_not_consolidated():
    prepare("a", "b")
    with pytest.raises(InvalidRequest, match="Only a single host"):
        consolidate(print, actor="test")
    assert default_policy.current() == "rep-2"
