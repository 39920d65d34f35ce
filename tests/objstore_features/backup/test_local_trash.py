"""Backup jobs take their scratch space from the trash, and restores do not."""

from unittest.mock import Mock

import pytest

from objstore_core.base.errors import BackupError
from objstore_features.backup import local_trash, scratch
from storage_nodes.models import Drive, Node
from storage_nodes.node.host import this_host
from tests.support.clusters import register_three_zones
from workers.helpers.backups import run_round


@pytest.mark.parametrize(("needed_bytes", "purges"), [(10, 0), (150, 2), (10_000, 0)])
def test_trash_is_purged_only_as_far_as_it_helps(db, tmp_path, monkeypatch, needed_bytes, purges):
    register_three_zones(tmp_path)
    Node.objects.update(host=this_host())
    Drive.objects.update(trash_bytes=100)
    drive = Mock()
    monkeypatch.setattr(local_trash, "NodeClient", Mock())
    monkeypatch.setattr(local_trash, "NodeDrive", lambda *_: drive)
    monkeypatch.setattr(scratch, "spare_bytes", lambda _: 10 + 100 * drive.make_room.call_count)

    run_round(lambda _: scratch.require_space(tmp_path, needed_bytes, "a test"), Mock())
    with pytest.raises(BackupError):
        scratch.require_space(tmp_path, 250, "a restore")

    assert drive.make_room.call_count == purges
