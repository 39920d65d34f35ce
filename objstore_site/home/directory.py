"""The home of a local store: its directories, its lock, its small files.

Here: making the tree, refusing a second runner, free space.
Not here: what the processes keep in it.
"""

from __future__ import annotations

import os
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from objstore_core.base.config import Nodes
from objstore_core.base.io import strict_paths
from objstore_site import locks
from objstore_site.home import ballast, database_path, sockets
from objstore_site.running import forget_servers
from objstore_site.system.complaint import Complaint
from objstore_site.system.waiting import NotInTime, wait_until

# Starting needs room for a database, its log and a few drives' first files.
ROOM_TO_START = 128 << 20
# A store that exists must start on a full disk, where deleting objects may be the only remedy.
ROOM_TO_RESTART = 2 << 20
LONGEST_SOCKET_DIRECTORY = sockets.LONGEST_SOCKET_DIRECTORY
# Commands hold the lock for a moment to test it, and a killed runner takes a moment to exit.
_LOCK_TIMEOUT_S = 1.0


@dataclass
class Home:
    """Where one store keeps everything."""

    path: Path
    room_to_start: int = ROOM_TO_START
    _lock: int = field(default=-1, repr=False)
    _claim: int = field(default=-1, repr=False)

    @property
    def run(self) -> Path:
        """Pid files, locks, sockets, addresses: meaningless once nothing runs."""
        return self.path / "run"

    @property
    def logs(self) -> Path:
        """One file per process."""
        return self.path / "logs"

    @property
    def database(self) -> Path:
        """The embedded PostgreSQL's data."""
        return database_path.locate(self.database_entry)

    @property
    def database_entry(self) -> Path:
        """The data directory, a link to it, or a mount point that holds it."""
        return self.path / "postgresql"

    @property
    def credentials(self) -> Path:
        """The first key and the admin's password."""
        return self.path / "credentials.json"

    @property
    def durability(self) -> Path:
        """What the store survives: written by `prepare_store` for the start banner."""
        return self.run / "durability.txt"

    @property
    def warnings(self) -> Path:
        """The lines that `prepare_store` leaves for the runner to show."""
        return self.run / "warnings.txt"

    def prepare(self) -> None:
        """Make the tree; one sentence when it cannot be used."""
        try:
            ballast.release_if_needed(self.path)
            self.path.mkdir(mode=0o711, parents=True, exist_ok=True)
            for directory, mode in ((self.run, 0o711), (self.logs, 0o700)):
                directory.mkdir(mode=mode, exist_ok=True)
            (self.path / "keys").mkdir(mode=0o700, exist_ok=True)
            os.listdir(self.path)
            (self.run / "probe").write_bytes(b"x")
            (self.run / "probe").unlink()
        except OSError as why:
            raise Complaint(f"The home {self.path} cannot be used: {why.strerror}.") from why
        free, needed = shutil.disk_usage(self.path).free, self.room_to_start
        if strict_paths.exists(self.credentials) or strict_paths.exists(self.path / "drives.json"):
            needed = min(needed, ROOM_TO_RESTART)
        if free < needed:
            raise Complaint(
                f"The disk of {self.path} is full: {free >> 20} MiB are free,"
                f" starting needs {needed >> 20} MiB."
            )

    def lacks_room(self, nodes: Nodes) -> str:
        """Why no drive here takes writes, when the disk of all of them is too full."""
        disk = shutil.disk_usage(self.path)
        kept = nodes.reserve(disk.total)
        if disk.free > kept:
            return ""
        return (
            f"Nothing can be written: {disk.free >> 20} MiB are free on the disk of {self.path},"
            f" and {kept >> 20} MiB are kept free (OBJSTORE_NODES_RESERVE_BYTES, _FRACTION)."
        )

    def lock(self) -> None:
        """Be the only runner of this home until this process ends."""
        descriptor = os.open(locks.runner_lock(self.path), os.O_CREAT | os.O_RDWR, 0o600)
        directory = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            wait_until(
                lambda: locks.try_lock(descriptor) and locks.try_claim(directory),
                what="",
                timeout_s=_LOCK_TIMEOUT_S,
            )
        except NotInTime:
            pid = os.pread(descriptor, 32, 0).decode(errors="ignore").strip() or "unknown"
            os.close(directory)
            os.close(descriptor)
            raise Complaint(
                f"A store is already running in {self.path} (process {pid}). Stop it first."
                " A second store needs its own OBJSTORE_HOME and ports."
            ) from None
        forget_servers(self.path)  # a killed runner's record would count again under our lock
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
        self._lock, self._claim = descriptor, directory
        sockets.choose(self.path)
        database_path.finish_exchange(self.database_entry)

    def unlock(self) -> None:
        """Undo `lock`."""
        os.close(self._claim)
        os.close(self._lock)
        self._lock = self._claim = -1

    def sockets(self) -> Path:
        """The directory of the Unix sockets: `run`, or a temporary one."""
        return sockets.directory(self.path)
