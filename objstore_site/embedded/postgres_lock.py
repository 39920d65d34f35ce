"""Keeps a second PostgreSQL out of a data directory, and cleans up after a killed one.

PostgreSQL's own lock files go by pid. It refuses to start if one is empty or its pid was reused,
and it overlooks a live server in another container. So the directory itself is locked, through a
descriptor that the postmaster and its backends inherit. A server started by Patroni or by an
earlier release holds no such lock, and is recognized by its processes or its socket.
"""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import psutil

from objstore_site import locks
from objstore_site.system import pid_files

DEFAULT_PORT = 5432


@dataclass(frozen=True)
class DataDirectoryLock:
    """The lock of the directory `data`, whose server has its socket in `sockets`."""

    data: Path
    sockets: Path
    port: int = DEFAULT_PORT

    @contextmanager
    def acquire(self) -> Iterator[int | None]:
        """Lock the directory and delete stale lock files, or yield None if it is in use.

        A child that inherits the yielded descriptor keeps the lock after the block.
        """
        descriptor = os.open(self.data, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if not locks.try_lock(descriptor) or self._is_listening() or self.has_local_process():
                yield None
                return
            (self.data / "postmaster.pid").unlink(missing_ok=True)
            Path(f"{self._socket}.lock").unlink(missing_ok=True)
            yield descriptor
        finally:
            os.close(descriptor)

    def is_in_use(self) -> bool:
        """Whether any process of a server is left, in this container or another."""
        return locks.is_locked(self.data) or self._is_listening() or self.has_local_process()

    def has_local_process(self) -> bool:
        """Whether a process of the directory's server is visible in this PID namespace."""
        named = pid_files.named_process(self.data / "postmaster.pid")
        # A process that we may not inspect counts if it belongs to the directory's owner.
        if named and pid_files.runs_in(named, "postgres", self.data) is None:
            with suppress(psutil.NoSuchProcess):
                if named.uids().effective == self.data.stat().st_uid:
                    return True
        return bool(self._processes())

    def end_orphaned_backends(self) -> None:
        """A busy backend does not notice its postmaster's death, and would block the next start."""
        titles = {}
        with suppress(psutil.AccessDenied):
            for process in self._processes():
                with suppress(psutil.NoSuchProcess):
                    if title := " ".join(process.cmdline()):  # one that is exiting has none
                        titles[process] = title
            # Only the postmaster's children have such a title.
            if all(title.startswith("postgres: ") for title in titles.values()):
                for process in titles:
                    with suppress(psutil.NoSuchProcess):
                        process.send_signal(signal.SIGQUIT)

    @property
    def _socket(self) -> Path:
        return self.sockets / f".s.PGSQL.{self.port}"

    def _processes(self) -> list[psutil.Process]:
        everyone = psutil.process_iter()
        return [one for one in everyone if pid_files.runs_in(one, "postgres", self.data)]

    def _is_listening(self) -> bool:
        with socket.socket(socket.AF_UNIX) as client:
            client.setblocking(False)
            try:
                client.connect(str(self._socket))
            except OSError as error:
                return isinstance(error, BlockingIOError)  # its backlog is full
        return True


def in_use_message(data: Path) -> str:
    """What to tell an operator about a server that cannot be adopted."""
    return f"PostgreSQL is still running in {data}, possibly in another container. Stop it first."
