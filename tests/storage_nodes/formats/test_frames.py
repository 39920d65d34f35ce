"""The format of compressed segments."""

from random import Random
from uuid import UUID

import pytest
import zstandard

from objstore_core.base.errors import BadFormat, ShardCorrupt
from storage_nodes.formats import frames
from storage_nodes.formats.shard_file import HEADER_SIZE, parse_footer, parse_header
from tests.support.repository import REPOSITORY

SEGMENT = UUID(int=43)
CONTENT = b"".join(b"line %d\n" % (number // 10) for number in range(5000))
GOLDEN = REPOSITORY / "tests" / "golden"


def test_the_golden_shard_describes_itself_and_unpacks():
    file = (GOLDEN / "shard-1.1").read_bytes()
    header = parse_header(file)
    stored = file[HEADER_SIZE:][: parse_footer(file, header.name, len(file)).segment_size]

    assert header.pack() == file[:HEADER_SIZE]
    assert (header.needed, header.parity, header.unpacked_size) == (1, 2, len(CONTENT))
    assert stored == (GOLDEN / "frames-1").read_bytes()
    assert stored.endswith(stored[: frames.index_length(stored)] + stored[: frames.HEADER_SIZE])
    assert frames.unpack(stored, header.name.segment) == CONTENT


@pytest.mark.parametrize("size", [1, 1023, 1024, 1025, 8192, len(CONTENT)])
def test_a_range_needs_only_its_own_frames(size):
    stored, chance = frames.pack(CONTENT[:size], SEGMENT, 1024), Random(size)
    index = frames.Index(stored, SEGMENT)
    for start, stop in [(0, size), *(sorted(chance.sample(range(size + 1), 2)) for _ in range(99))]:
        own = stored[slice(*index.locate(start, stop))]
        assert index.unpack(own, start, stop) == CONTENT[start:stop]
        assert own.count(zstandard.FRAME_HEADER) <= (stop - start) // 1024 + 2


def test_a_damaged_or_foreign_index_is_refused():
    stored = frames.pack(CONTENT, SEGMENT, 16384)
    with pytest.raises(ShardCorrupt):
        frames.Index(stored, UUID(int=44))
    for at in range(frames.index_length(stored)):
        for damaged in (stored[:at], stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :]):
            with pytest.raises((ShardCorrupt, BadFormat)):
                frames.Index(damaged, SEGMENT)


@pytest.mark.parametrize(
    "frame",
    [b"", b"no frame", zstandard.compress(b"short"), zstandard.compress(bytes(8 << 20))],
    ids=["empty", "garbage", "short", "oversized"],
)
def test_a_bad_frame_is_refused_and_leaves_the_next_readable(frame):
    stored = frames.pack(CONTENT, SEGMENT, 16384)
    with pytest.raises(ShardCorrupt):
        frames.Index(stored, SEGMENT).unpack(frame, 0, 100)
    assert frames.unpack(stored, SEGMENT) == CONTENT
