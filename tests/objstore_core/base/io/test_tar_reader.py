"""The limit on what a compressed archive unpacks to."""

import io

import pytest

from objstore_core.base.errors import EntityTooLarge
from objstore_core.base.io.tar_reader import TarReader
from tests.support.archives import archive


@pytest.mark.parametrize("mode", ["w", "w:gz", "w:bz2"])
def test_reading_stops_at_the_limit(mode):
    packed = archive(("zeros", bytes(4 << 20)), mode=mode)
    reader = TarReader(io.BytesIO(packed).read, max_bytes=3 << 19)

    assert reader.next_entry().name == "zeros"
    assert reader.read() == bytes(1 << 20)
    with pytest.raises(EntityTooLarge):
        reader.read()
