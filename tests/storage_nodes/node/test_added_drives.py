"""The record of drives that were added to a running node."""

from pathlib import Path

import pytest

from objstore_core.base.errors import ConfigurationError
from storage_nodes.node import added_drives
from tests.support.repository import REPOSITORY


def test_version_1_is_written_and_read_and_later_ones_are_refused(tmp_path):
    golden = (REPOSITORY / "tests/golden/added-drives-1.json").read_text()
    file = tmp_path / "added-drives.json"
    for _ in range(2):
        added_drives.record(tmp_path, Path("/mnt/disk-5"))
    assert file.read_text() == golden
    assert added_drives.read(tmp_path) == [Path("/mnt/disk-5")]

    file.write_text(golden.replace("1", "2"))
    with pytest.raises(ConfigurationError, match="version 2"):
        added_drives.read(tmp_path)
