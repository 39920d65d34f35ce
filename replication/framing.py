"""The body of a replica request: the manifest's length, the manifest, the bytes, their CRC-32C."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator

from crc32c import crc32c

from core.errors import BadDigest, IncompleteBody, InvalidArgument
from core.io.streams import SMALL, Body, Whole
from replication.manifest import MAX_MANIFEST_BYTES, Manifest, parse_manifest

OVERHEAD_BYTES = 8


async def encode(manifest: bytes, content: Body) -> AsyncIterator[bytes]:
    yield len(manifest).to_bytes(4) + manifest
    crc = 0
    while piece := await content.read():
        crc = crc32c(piece, crc)
        yield piece
    yield crc.to_bytes(4)


async def decode(body: Body, manifest_sha256: str) -> tuple[Manifest, Body]:
    """The content raises `BadDigest` at its end, before anything can be committed."""
    content = _Content(body)
    length = int.from_bytes(await content.take(4))
    if length > MAX_MANIFEST_BYTES:
        raise InvalidArgument(f"A manifest has at most {MAX_MANIFEST_BYTES} bytes.")
    text = await content.take(length)
    if hashlib.sha256(text).hexdigest() != manifest_sha256:
        raise BadDigest("The manifest is not the one that was signed.")
    manifest = parse_manifest(text)
    if body.length != OVERHEAD_BYTES + length + manifest.body_bytes:
        raise IncompleteBody()
    content.length = content.left = manifest.body_bytes
    if manifest.body_bytes > SMALL:
        return manifest, content
    whole = bytearray()
    while piece := await content.read():
        whole += piece
    return manifest, Whole(bytes(whole))


class _Content:
    def __init__(self, body: Body) -> None:
        self.length: int | None = None
        self.trailer: dict[str, str] = {}
        self.left = 0
        self._body = body
        self._buffer = b""
        self._crc = 0

    async def take(self, count: int) -> bytes:
        taken = bytearray()
        while len(taken) < count:
            taken += await self._next(count - len(taken))
        return bytes(taken)

    async def read(self) -> bytes:
        if not self.left:
            if await self.take(4) != self._crc.to_bytes(4):
                raise BadDigest("The replica's bytes were damaged in transit.")
            return b""
        piece = await self._next(self.left)
        self.left -= len(piece)
        self._crc = crc32c(piece, self._crc)
        return piece

    async def _next(self, most: int) -> bytes:
        buffer = self._buffer or await self._body.read()
        if not buffer:
            raise IncompleteBody()
        self._buffer = buffer[most:]
        return buffer[:most]
