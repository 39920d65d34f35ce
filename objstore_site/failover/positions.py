"""The position of this host's copy of the database, as its agent reports it."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from objstore_site.embedded import wal
from objstore_site.failover import data_directory
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.site import Site

_WAIT_S = 0.1


class PositionTracker:
    """Takes the position from the server if that knows it, and otherwise from the files."""

    def __init__(self, site: Site) -> None:
        self.position = wal.UNKNOWN
        self.unusable_wal: tuple[int, int] | None = None
        self._site = site
        self._read_at: object = None
        self._updating: asyncio.Task[None] | None = None

    async def update_soon(self, state: DatabaseState, epoch: int) -> None:
        """Like `update`, but a slow reading of the files goes on without delaying a failover."""
        if self._updating is None:
            self._updating = asyncio.create_task(self.update(state, epoch))
        await asyncio.wait([self._updating], timeout=_WAIT_S)
        if self._updating.done():
            finished, self._updating = self._updating, None
            finished.result()

    async def update(self, state: DatabaseState, epoch: int) -> None:
        """The files are read again only after they have changed."""
        if state.timeline:
            self.position, self._read_at = (state.timeline, state.received_lsn), None
            self.unusable_wal = None
        elif (stamp := (epoch, self._last_change())) != self._read_at:
            self.position, self.unusable_wal = await asyncio.to_thread(self._read, epoch)
            self._read_at = stamp

    def _read(self, epoch: int) -> tuple[tuple[int, int], tuple[int, int] | None]:
        position = data_directory.position(self._site)
        if position != wal.UNKNOWN or not data_directory.has_copy(self._site, epoch):
            return position, None
        major = self._site.postgres_major or self._site.stored_roster().postgres_major
        return position, wal.end_of_files(self._site.home.database, major)

    def _last_change(self) -> list[int]:
        data, times = self._site.home.database, []
        files = [self._site.directory / "epoch", data / "global" / "pg_control"]
        with suppress(OSError):
            files += (data / "pg_wal").iterdir()
        for file in files:
            with suppress(OSError):
                times.append(file.stat().st_mtime_ns)
        return times
