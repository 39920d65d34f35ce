"""The plaintext of a stream of stored bytes."""

from __future__ import annotations

from objects.segments import Buffer, Stream
from objects.values.chunks import Decryptor
from objstore_core.base.errors import DecryptionFailed


class DecryptingStream:
    __slots__ = ("_decryptor", "_stored")

    def __init__(self, stored: Stream, decryptor: Decryptor) -> None:
        self._stored = stored
        self._decryptor = decryptor

    async def next(self) -> Buffer:
        while self._decryptor.left:
            if not (piece := await self._stored.next()):
                raise DecryptionFailed()
            if plaintext := self._decryptor.feed(piece):
                return plaintext
        return b""

    async def close(self) -> None:
        await self._stored.close()
