"""Notices that a running store's disks or keys have changed, without touching a drive."""

from __future__ import annotations

import os
import select
from contextlib import suppress
from pathlib import Path

from objstore_core.base.config import Config
from objstore_site.startup import location
from storage_nodes.node import mounts
from storage_nodes.node.disk import OwnedFd


class Watcher:
    """The runner asks it whenever it is awake anyway."""

    def __init__(self, config: Config) -> None:
        self._home = config.home
        self._files = [config.crypto.master_key_file, config.nodes.key_file]
        self._table = OwnedFd(os.open(mounts.TABLE, os.O_RDONLY))
        self._poller = select.poll()
        self._poller.register(self._table.fd, select.POLLPRI)
        self._mounts, self._times = self._drive_mounts(), self._modified()

    def has_changed(self) -> bool:
        """Whether, since the last call, a drive was mounted or added or a key was rotated."""
        before = self._mounts, self._times
        if self._poller.poll(0):
            self._mounts = self._drive_mounts()
        self._times = self._modified()
        return before != (self._mounts, self._times)

    def _drive_mounts(self) -> list[mounts.Mount]:
        recorded, table = location.read(self._home), mounts.table()
        positions = recorded.drives.values() if recorded else ()
        return [mounts.mount_of(Path(one.path), table) for one in positions]

    def _modified(self) -> dict[Path, int]:
        times = {}
        for file in (*self._files, *self._home.glob("nodes/*/added-drives.json")):
            with suppress(OSError):
                times[file] = file.stat().st_mtime_ns
        return times
