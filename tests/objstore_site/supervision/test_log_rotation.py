"""Logs stay within a share of a small volume, also when it is full."""

import os
import shutil
from types import SimpleNamespace

import pytest

from objstore_site.supervision.child import shorten


@pytest.mark.parametrize(
    ("disk_gib", "log_mib", "is_rotated"), [(2, 2, False), (2, 3, True), (500, 64, False)]
)
def test_the_limit_follows_the_volume(tmp_path, monkeypatch, disk_gib, log_mib, is_rotated):
    log = tmp_path / "gateway.log"
    log.touch()
    os.truncate(log, log_mib << 20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=disk_gib << 30))

    assert shorten(log) is is_rotated
    assert (tmp_path / "gateway.log.1").exists() is is_rotated


def test_a_log_is_emptied_although_its_copy_does_not_fit(tmp_path):
    log = tmp_path / "gateway.log"
    log.write_text("a long line")
    (tmp_path / "gateway.log.1").symlink_to("/dev/full")

    assert shorten(log, most=3)
    assert log.read_text() == ""
