"""The body of a replica request: the manifest's length, the manifest, the bytes, their CRC-32C.

A piece of a large put has a CRC-32C after each block instead, so that no damaged byte is ever
encrypted: a second attempt at the piece uses the same nonces.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator

from crc32c import crc32c

from objstore_core.base.errors import BadDigest, IncompleteBody, InvalidArgument
from objstore_core.base.io import transfers
from objstore_core.base.io.streams import SMALL, Body, Whole
from objstore_features.replication.formats.manifest import (
    MAX_MANIFEST_BYTES,
    Manifest,
    parse_manifest,
)

BLOCK_BYTES = 1 << 20
_DAMAGED = "The replica's bytes were damaged in transit."


def length(text: bytes, manifest: Manifest) -> int:
    """The length of the body, given the encoded manifest."""
    size = manifest.request_bytes
    checksums = 1 if manifest.piece is None else -(-size // BLOCK_BYTES)
    return 4 + len(text) + size + 4 * checksums


async def encode(text: bytes, manifest: Manifest, content: Body) -> AsyncIterator[bytes]:
    yield len(text).to_bytes(4) + text
    reader, left, crc = _Reader(content), manifest.request_bytes, 0
    while left:
        block = await reader.take(min(left, BLOCK_BYTES))
        left -= len(block)
        yield block
        if manifest.piece is None:
            crc = crc32c(block, crc)
        else:
            yield crc32c(block).to_bytes(4)
    if manifest.piece is None:
        yield crc.to_bytes(4)


async def decode(body: Body, manifest_sha256: str) -> tuple[Manifest, Body]:
    """The content raises `BadDigest` by its end, before anything can be committed."""
    reader = _Reader(body)
    size = int.from_bytes(await reader.take(4))
    if size > MAX_MANIFEST_BYTES:
        raise InvalidArgument(f"A manifest has at most {MAX_MANIFEST_BYTES} bytes.")
    text = await reader.take(size)
    if hashlib.sha256(text).hexdigest() != manifest_sha256:
        raise BadDigest("The manifest is not the one that was signed.")
    manifest = parse_manifest(text)
    if body.length != length(text, manifest):
        raise IncompleteBody()
    content = (_Content if manifest.piece is None else _Blocks)(reader, manifest.request_bytes)
    if manifest.request_bytes > SMALL:
        if manifest.piece is not None:  # a block is gathered and joined before it is verified
            await transfers.admit(transfers.UPLOAD_BYTES + 2 * BLOCK_BYTES)
        return manifest, content
    whole = bytearray()
    while piece := await content.read():
        whole += piece
    return manifest, Whole(bytes(whole))


class _Reader:
    def __init__(self, body: Body) -> None:
        self._body = body
        self._buffer = b""

    async def take(self, count: int) -> bytes:
        taken = []
        while count:
            taken.append(await self.next(count))
            count -= len(taken[-1])
        return b"".join(taken)

    async def next(self, most: int) -> bytes:
        buffer = self._buffer or await self._body.read()
        if not buffer:
            raise IncompleteBody()
        self._buffer = buffer[most:]
        return buffer[:most]


class _Content:
    def __init__(self, reader: _Reader, size: int) -> None:
        self.length: int | None = size
        self.trailer: dict[str, str] = {}
        self._reader = reader
        self._left = size
        self._crc = 0

    async def read(self) -> bytes:
        if not self._left:
            if await self._reader.take(4) != self._crc.to_bytes(4):
                raise BadDigest(_DAMAGED)
            return b""
        piece = await self._reader.next(self._left)
        self._left -= len(piece)
        self._crc = crc32c(piece, self._crc)
        return piece


class _Blocks(_Content):
    async def read(self) -> bytes:
        block = await self._reader.take(min(self._left, BLOCK_BYTES))
        self._left -= len(block)
        if block and await self._reader.take(4) != crc32c(block).to_bytes(4):
            raise BadDigest(_DAMAGED)
        return block
