"""A rebuild stops at a drive that is in use, instead of going on without it."""

import pytest

from objstore_core.base.errors import ConfigurationError
from storage_nodes.journal.rebuild.directories import open_all
from tests.support.rebuilding import spill


def test_a_locked_drive_stops_the_rebuild_and_a_blank_one_is_left_out(source, tmp_path):
    drive, blank = spill(source.storage, tmp_path / "spilled")[1], tmp_path / "blank"
    blank.mkdir()

    opened, refused = open_all([drive, blank])

    assert (len(opened), list(refused)) == (1, [blank])
    with pytest.raises(ConfigurationError, match="Stop its node first"):
        open_all([drive])
