"""Other disks below the same files mean a clone, unless the running store saw them change."""

import pytest

from objstore_core.jobs import instance
from storage_nodes.ownership import drives
from storage_nodes.volumes import fingerprints


@pytest.mark.django_db
@pytest.mark.parametrize("was_running", [False, True])
def test_other_disks(tmp_path, monkeypatch, was_running):
    (tmp_path / "objstore.json").touch()
    devices, paths = {"wwids": "naa.1"}, {"drive": tmp_path}
    monkeypatch.setattr(fingerprints, "of_devices", lambda mount: devices)
    drives.recognize(paths, "first")
    devices["wwids"] = "naa.2"
    if was_running:
        drives.recognize(paths, "first")

    for _ in range(2):
        drives.recognize(paths, "second")
        assert instance.is_copy() != was_running
