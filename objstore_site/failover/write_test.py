"""Tests whether this member can commit and has room."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path
from time import monotonic

from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_core.base.settings.sections import drive_reserve
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.reports import CANNOT_PAUSE, FAILS, HANGS, IS_FULL
from objstore_site.failover.site import Site

FILE = ".write-test"
_TEST_EVERY_S = 3.0
# A disk is steady if no fault has lasted for the first time within the second.
_SLOW_S, _STEADY_AFTER_S = 8.0, 120.0
# A successor needs this multiple of the reserve, so that it does not give way again at once.
_ROOM_FACTOR = 1.5
# More than the roster and the other files that a pause writes.
_PAUSE_BYTES = 256 << 10


class WriteTest:
    """`fault` is empty while writes complete, however slowly."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self.fault = ""
        self._test: asyncio.Task[tuple[str, bool]] | None = None
        self._result, self._has_room = "", False
        self._test_at, self._passed_at = 0.0, monotonic()
        self._steady_from = 0.0
        self._flushed_lsn = 0

    @property
    def can_write(self) -> bool:
        return self._has_room and not self._result and monotonic() - self._passed_at < _SLOW_S

    @property
    def is_steady(self) -> bool:
        return self.can_write and monotonic() >= self._steady_from

    def update(self, state: DatabaseState) -> None:
        """Call it every second. It never waits."""
        if self._test is not None and self._test.done():
            (self._result, self._has_room), self._test = self._test.result(), None
        has_flushed = state.received_lsn > self._flushed_lsn
        self._flushed_lsn = state.received_lsn or self._flushed_lsn
        is_stuck = (self._test is not None or state.waits_for_wal) and not has_flushed
        self.fault = HANGS if is_stuck else self._result
        if monotonic() - self._passed_at >= _SLOW_S:
            self._steady_from = monotonic() + _STEADY_AFTER_S
        if not is_stuck:
            self._passed_at = monotonic()
        if self._test is None and monotonic() >= self._test_at:
            self._test_at = monotonic() + _TEST_EVERY_S
            self._test = asyncio.create_task(asyncio.to_thread(self._run))

    def _run(self) -> tuple[str, bool]:
        """The fault, and whether there is room for a successor."""
        try:
            data = self._site.home.database
            places = (data.resolve().parent, self._site.directory)
            for directory in {one.stat().st_dev: one for one in places}.values():
                with suppress(PermissionError):  # the parent of a link's target may be anybody's
                    _write(directory / FILE)
            disks = (
                one
                for one in (self._site.directory, data, data / "pg_wal")
                if strict_paths.exists(one)
            )
            room = min(map(self._room, disks))
        except FileNotFoundError:  # a clone is being swapped in
            return "", False
        except OSError as error:
            return IS_FULL if error.errno in (errno.ENOSPC, errno.EDQUOT) else FAILS, False
        return IS_FULL if room < 1 else "", room >= _ROOM_FACTOR

    def _room(self, path: Path) -> float:
        """The free space, as a multiple of the reserve below which writes are refused."""
        usage, reserve = shutil.disk_usage(path), self._site.config.database.reserve_bytes
        if reserve is None:
            reserve = drive_reserve(usage.total, 0, None) // 2
        return usage.free / max(reserve, 1)


def require_writable(directory: Path) -> None:
    """Raises `InvalidRequest` if this host could not record a pause there."""
    try:
        with tempfile.TemporaryFile(dir=directory) as file:
            file.write(os.urandom(_PAUSE_BYTES))
            file.flush()
            os.fdatasync(file.fileno())
    except OSError as error:
        raise InvalidRequest(f"{CANNOT_PAUSE} {directory}: {error.strerror}.") from None


def _write(file: Path) -> None:
    descriptor = os.open(file, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        os.write(descriptor, os.urandom(512))
        os.fdatasync(descriptor)
    finally:
        os.close(descriptor)
