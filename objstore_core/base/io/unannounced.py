"""Bodies whose length nobody announced (`Transfer-Encoding: chunked`): read to the end first.

Where bytes go depends on how many there are, so such a body is held until its end is known: in
memory up to a mebibyte if the budget allows, or else in a file without a name, which vanishes with
the process. The file is encrypted with a key that exists only in memory: the object may be one to
be encrypted.
"""

from __future__ import annotations

import asyncio
import os
import tempfile
from pathlib import Path
from typing import IO

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from objstore_core.base.errors import EntityTooLarge, IncompleteBody
from objstore_core.base.io import transfers
from objstore_core.base.io.streams import PIECE, SMALL, Body, Whole


async def announced(body: Body, *, expected: int | None, limit: int, directory: Path) -> Body:
    """The same bytes with their length; `EntityTooLarge` beyond `limit`, `IncompleteBody` when
    others were `expected`.
    """
    if expected is None or expected > SMALL:
        await transfers.admit(transfers.UPLOAD_BYTES)
    held: list[bytes] = []
    size = 0
    file: Spool | None = None
    loop = asyncio.get_running_loop()
    try:
        while piece := await body.read():
            size += len(piece)
            if size > limit:
                raise EntityTooLarge(max_size_allowed=limit)
            held.append(piece)
            del piece  # the next wait may be long
            if file or size > PIECE or (size > SMALL and not transfers.try_hold(size)):
                if file is None:
                    transfers.try_hold(0)
                    file = await loop.run_in_executor(None, Spool, directory)
                await loop.run_in_executor(None, file.writelines, held)
                held = []
        if expected is not None and size != expected:
            raise IncompleteBody()
        if file is None:
            return Whole(b"".join(held), body.trailer)
        await loop.run_in_executor(None, file.rewind)
    except BaseException:
        if file is not None:
            file.close()
        raise
    return Spooled(file, size, body.trailer)


class Spooled:
    """A body read back from a file without a name."""

    __slots__ = ("_file", "length", "trailer")

    def __init__(self, file: Spool, length: int, trailer: dict[str, str]) -> None:
        self._file = file
        self.length: int | None = length
        self.trailer = trailer

    async def read(self) -> bytes:
        if self._file.closed:
            return b""
        loop = asyncio.get_running_loop()
        piece = await loop.run_in_executor(None, self._file.read, PIECE)
        if not piece:
            self._file.close()
        return piece


class Spool:
    """A temporary file that is written once, and then read from its start after each `rewind`."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._file: IO[bytes] = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115
        cipher = self._cipher = Cipher(algorithms.AES(os.urandom(32)), modes.CTR(bytes(16)))
        self._encrypt, self._decrypt = cipher.encryptor().update, cipher.decryptor().update

    @property
    def closed(self) -> bool:
        return self._file.closed

    def writelines(self, pieces: list[bytes]) -> None:
        self._file.writelines(map(self._encrypt, pieces))

    def rewind(self) -> None:
        self._file.seek(0)
        self._decrypt = self._cipher.decryptor().update

    def read(self, size: int) -> bytes:
        return self._decrypt(self._file.read(size))

    def close(self) -> None:
        self._file.close()
