"""Checksums of consecutive blocks, as shards and records store them.

A block's checksum is the CRC-32C of a salt, its number and its content.
"""

import struct

from crc32c import crc32c

from objstore_core.base import native
from storage_nodes.erasure.striping import BLOCK

_WORD = struct.Struct("<I")
# crc32c's `gil_release_mode`. A block takes less time than handing the GIL to another thread.
_KEEP_GIL = 0
# From this size, releasing the GIL once for all blocks is worth it.
_NATIVE_FROM = 1 << 20


def checksums(content: bytes | bytearray | memoryview, salt: int, first: int) -> bytes:
    """Four bytes for each block of `content`, which starts with block number `first`."""
    if native.extension is not None and len(content) >= _NATIVE_FROM:
        return native.extension.sum_blocks(content, salt, first)
    view = memoryview(content)
    return b"".join(
        _WORD.pack(crc32c(view[at : at + BLOCK], crc32c(_WORD.pack(number), salt), _KEEP_GIL))
        for number, at in enumerate(range(0, len(view), BLOCK), first)
    )
