"""Keeps generated responses within the memory budget, however slowly their clients read."""

from __future__ import annotations

import asyncio
import errno
import shutil

from objstore_core.base.config import config
from objstore_core.base.errors import Overloaded
from objstore_core.base.io import transfers
from objstore_core.base.io.streams import PIECE, SMALL
from objstore_core.base.io.unannounced import Spool


class SpooledResponse:
    """A body in an unnamed temporary file. Creating it blocks."""

    def __init__(self, body: bytes) -> None:
        settings = config()
        disk = shutil.disk_usage(settings.home)
        if disk.free - len(body) < settings.nodes.reserve(disk.total):
            raise OSError(errno.ENOSPC, "The disk is nearly full")
        self._file = Spool(settings.home / "tmp")
        try:
            for start in range(0, len(body), PIECE):
                self._file.writelines([body[start : start + PIECE]])
            self._file.rewind()
        except OSError:
            self._file.close()
            raise

    async def next(self) -> bytes:
        """Empty at the end."""
        return await asyncio.to_thread(self._file.read, SMALL)

    async def close(self) -> None:
        """Delete the file."""
        self._file.close()


async def charge(body: bytes, method: str) -> SpooledResponse | None:
    """Charge a body over `SMALL` to the current request, or return a file that replaces it.

    With neither memory nor disk, a GET raises `Overloaded`. Other requests may have changed
    something, so they overdraw the budget.
    """
    transfer = transfers.current.get()
    if transfer is None or method == "HEAD" or transfer.held_bytes >= len(body):
        return None
    if transfer.try_hold(len(body)):
        transfer.settle(0)
        return None
    fits = transfer.settle(len(body))
    try:
        spooled = await asyncio.to_thread(SpooledResponse, body)
    except OSError:
        if fits or method != "GET":
            return None
        raise Overloaded() from None
    transfer.settle(transfers.DOWNLOAD_BYTES)
    return spooled
