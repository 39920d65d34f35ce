"""The C extension against the Python code that it replaces, and with invalid arguments."""

import os
import random

import pytest

from objstore_core.base import native
from objstore_core.base.io import linux
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats import blocks

EXTENSION = native.extension
CONTENT = random.Random(1).randbytes(10 * BLOCK)

pytestmark = pytest.mark.skipif(EXTENSION is None, reason="the C extension is not built")


@pytest.fixture(autouse=True)
def reference_is_python(monkeypatch):
    monkeypatch.setattr(native, "extension", None)


@pytest.fixture
def fd(tmp_path):
    with (tmp_path / "file").open("w+b", buffering=0) as file:
        file.write(CONTENT)
        try:
            linux.read_now(file.fileno(), bytearray(1), 0)
        except OSError:
            pytest.skip("this file system cannot read without waiting")
        yield file.fileno()


def block_range(fd, offset, length):
    return fd, offset, length, 7, 3, blocks.checksums(CONTENT[offset:][:length], 7, 3)


@pytest.mark.parametrize("whole", [0, 1, 3, 4, 9])
def test_checksums_are_those_of_python(whole):
    for rest in (0, 1, 7, 8, 9, BLOCK - 1):
        content = memoryview(CONTENT)[1:][: whole * BLOCK + rest]
        assert EXTENSION.sum_blocks(content, 2**32 - 1, 5) == blocks.checksums(
            content, 2**32 - 1, 5
        )


def test_ranges_are_joined_and_any_changed_byte_is_noticed(fd):
    chance = random.Random(2)
    for _ in range(200):
        lengths = chance.choices([1, 4097, BLOCK, 2 * BLOCK, 5 * BLOCK + 3], k=chance.randint(1, 5))
        places = [(chance.randrange(4 * BLOCK), length) for length in lengths]
        ranges = tuple(block_range(fd, *place) for place in places)
        assert EXTENSION.read_blocks(ranges) == b"".join(CONTENT[at : at + n] for at, n in places)

        offset, length = chance.choice(places)
        at = offset + chance.choice([0, length - 1, chance.randrange(length)])
        os.pwrite(fd, bytes([CONTENT[at] ^ 1]), at)
        assert EXTENSION.read_blocks(ranges) is None
        os.pwrite(fd, CONTENT[at : at + 1], at)


def test_a_short_or_closed_file_gives_nothing(fd):
    assert EXTENSION.read_blocks((block_range(fd, len(CONTENT) - 5, 10),)) is None
    assert EXTENSION.read_blocks((block_range(-1, 0, 10),)) is None


@pytest.mark.parametrize(
    ("offset", "length", "table"), [(-1, 1, 4), (0, -1, 0), (0, BLOCK + 1, 4), (0, 2**62, 4)]
)
def test_invalid_ranges_are_refused(offset, length, table):
    with pytest.raises(ValueError, match="a range"):
        EXTENSION.read_blocks(((-1, offset, length, 0, 0, bytes(table)),))


@pytest.mark.parametrize(
    "lanes",
    [
        [(bytes(16), ())] * 9,
        [(bytes(64), ())],
        [(bytes(48), ())],
        *([(bytes(16), ((bytes(64), *run),))] for run in [(0, 128), (-64, 0), (64, 0), (0, 63)]),
    ],
)
def test_invalid_lanes_are_refused(lanes):
    with pytest.raises(ValueError):
        EXTENSION.compress_lanes(tuple(lanes), bytes(512), native.PORTABLE)


def test_a_build_of_other_sources_is_not_used(monkeypatch):
    monkeypatch.setattr(native, "INTERFACE", 0)
    assert native._load() is None
