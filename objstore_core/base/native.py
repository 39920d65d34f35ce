"""The optional C extension for passes over bytes (ADR 0016).

`extension` is None if it was not built, was built from other sources, or cannot run on this
processor. Every caller then does the same work in Python.
"""

from __future__ import annotations

from importlib import import_module
from typing import Protocol, cast

# Raise this, and its copy in c/module.c, when a function changes: a checkout may have an old build.
INTERFACE = 1
PORTABLE, AVX2, AVX512 = range(3)

# A state of little-endian words, and the runs of whole blocks to add: piece, start and end.
Lane = tuple[bytes, tuple[tuple[bytes, int, int], ...]]
# Consecutive blocks of a file: descriptor, offset, length, salt, first number and checksums.
BlockRange = tuple[int, int, int, int, int, bytes]


class Extension(Protocol):
    """The functions release the GIL."""

    INTERFACE: int
    VECTORS: int  # the best instruction set of this processor
    HAS_SHA_INSTRUCTIONS: int

    def compress_lanes(
        self, lanes: tuple[Lane, ...], constants: bytes, vectors: int, /
    ) -> list[bytes]:
        """The new states of up to eight lanes: MD5's four words, and SHA-256's eight if given."""

    def read_blocks(self, ranges: tuple[BlockRange, ...], /) -> bytes | None:
        """The ranges joined, or None unless all are in the page cache and intact."""

    def sum_blocks(
        self, content: bytes | bytearray | memoryview, salt: int, first: int, /
    ) -> bytes:
        """The checksum of each block."""

    def highway_hash(self, key: bytes, content: bytes, vectors: int, /) -> bytes:
        """HighwayHash-256. An older build lacks this function."""

    def s2_decode(self, elements: bytes, size_bytes: int, /) -> bytes | None:
        """An S2 block of that size, or None if invalid or over 4 MiB. An older build lacks this."""


def _load() -> Extension | None:
    try:
        module = cast(Extension, import_module("objstore_core.base.c._native"))
    except ImportError:
        return None
    return module if module.INTERFACE == INTERFACE else None


extension = _load()
