"""Notices that a running store's disks or keys have changed, without touching a drive."""

from __future__ import annotations

import os
import select
from contextlib import suppress
from pathlib import Path
from time import monotonic

from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_site.home import location
from objstore_site.startup.planning import StartPlan
from storage_nodes.node.disk import OwnedFd
from storage_nodes.volumes import mounts

_FIRST_RETRY_S, _LAST_RETRY_S = 5.0, 300.0
# A bad sector changes no timestamp, and the files on the drives are not watched.
REREAD_EVERY_S = 3600.0


class Watcher:
    """The runner asks it whenever it is awake anyway. `unfinished` is what is left of the plan."""

    def __init__(self, config: Config) -> None:
        self.unfinished = StartPlan()
        self._home = config.home
        self._files = [config.crypto.master_key_file, config.nodes.key_file]
        self._files += [config.console.secret_key_file, config.home / "credentials.json"]
        self._files += [config.home / "drives.json", config.home / "run" / "servers.json"]
        self._reread_at = monotonic() + REREAD_EVERY_S
        self._table = OwnedFd(os.open(mounts.TABLE, os.O_RDONLY))
        self._poller = select.poll()
        self._poller.register(self._table.fd, select.POLLPRI)
        self._retry_s, self._retried = _FIRST_RETRY_S, monotonic()
        self.accept_current_state()

    def accept_current_state(self) -> None:
        """After the start's own changes. A disk that was mounted meanwhile still counts."""
        self._mounts, self._times = self._drive_mounts(), self._modified()

    def has_changed(self) -> bool:
        """Whether, since the last call, a drive or a key has changed, or may have unnoticed."""
        if monotonic() >= self._reread_at:
            self._reread_at = monotonic() + REREAD_EVERY_S
            return True
        before = self._mounts, self._times
        if has_mounted := bool(self._poller.poll(0)):
            self._mounts, self._retry_s = self._drive_mounts(), _FIRST_RETRY_S
            if self._mounts == before[0] and any(one.point != Path("/") for one in self._mounts):
                # A disk that was swapped between two calls looks the same. Usually the event was
                # another program's mount, so many events share one check.
                self._reread_at = min(self._reread_at, monotonic() + _LAST_RETRY_S)
        self._times = self._modified()
        # A new file system may have the device and the options of the former one.
        may_be_new = has_mounted and bool(self.unfinished.missing or self.unfinished.replaced)
        return may_be_new or before != (self._mounts, self._times) or self._is_retry_due()

    def _is_retry_due(self) -> bool:
        """A fresh file system often gets its owner only after it is mounted."""
        is_early = monotonic() < self._retried + self._retry_s
        if is_early or not self.unfinished.replaced:
            return False
        self._retry_s, self._retried = min(2 * self._retry_s, _LAST_RETRY_S), monotonic()
        return True

    def _drive_mounts(self) -> list[mounts.Mount]:
        recorded, table = location.read(self._home), mounts.table()
        positions = recorded.drives.values() if recorded else ()
        return [mounts.mount_of(Path(one.path), table) for one in positions]

    def _modified(self) -> dict[Path, int]:
        times = {}
        for file in (*self._files, *strict_paths.glob(self._home, "nodes/*/added-drives.json")):
            with suppress(OSError):
                times[file] = file.stat().st_mtime_ns
        return times
