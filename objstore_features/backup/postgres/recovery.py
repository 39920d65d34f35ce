"""Unpacking a base backup and replaying WAL on it, in a private server with no network.

The server asks for one WAL file at a time through a pipe, so a day of WAL needs no scratch space.
The server takes damage for the end of the WAL, so that fails a restore that needs what follows.
"""

from __future__ import annotations

import io
import os
import select
import shutil
import signal
import subprocess
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import psycopg

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import BackupDamaged, BackupError, BackupToolFailed
from objstore_features.backup import names, scratch
from objstore_features.backup.catalog import Entry, time_text
from objstore_features.backup.destinations.base import Check, Destination
from objstore_features.backup.postgres import data_directory, programs
from objstore_features.backup.postgres.wal_files import WalFiles

# For each step: checking the files, replaying one WAL file, shutting down.
STEP_TIMEOUT_S = 4 * 3600.0
# For the WAL that the recovering server keeps.
_WAL_ROOM_SEGMENTS = 8
# Commits are not logged exactly in the order of their times.
_COMMIT_SKEW = timedelta(seconds=10)
# Relative to the data directory, which is the server's working directory.
_RESTORE_COMMAND = (
    'echo %f > "$PIPES/request" && read found < "$PIPES/answer"'
    ' && test "$found" = yes && mv ../next %p'
)
_SETTINGS = {
    "listen_addresses": "",
    "hot_standby": "off",
    "max_connections": "10",
    "max_wal_size": "256MB",
    "autovacuum": "off",
    "timezone": "UTC",
    "restore_command": _RESTORE_COMMAND,
    "recovery_target_action": "promote",
}


@contextmanager
def recovered(
    destination: Destination,
    entry: Entry,
    check: Check,
    *,
    to: datetime | None,
    into: Path | None = None,
    make_way: Callable[[], None] = lambda: None,
) -> Iterator[Connection]:
    """Recover the backup up to `to`, or to the end of its WAL, and yield a connection to it.

    If the block succeeds, the cleanly stopped data directory is renamed to `into`, right after a
    call of `make_way`. Without `into` it is discarded. Raises `BackupDamaged` if the backup is at
    fault.
    """
    manifest = entry.manifest
    programs.installation().directory(manifest.postgresql)
    with scratch.directory(into.parent if into else None) as work:
        needed = manifest.size_bytes + _WAL_ROOM_SEGMENTS * manifest.segment_bytes
        scratch.require_space(work.parent, needed, "a copy of the database")
        data = work / "data"
        _unpack(destination, entry, data, check)
        try:
            command = ["pg_verifybackup", "--no-parse-wal", "--quiet", str(data)]
            programs.run(manifest.postgresql, command, check, timeout_s=STEP_TIMEOUT_S)
        except BackupToolFailed as error:
            raise BackupDamaged(error.message) from None
        settings = _SETTINGS | _target(entry, to) | {"fsync": "on" if into else "off"}
        settings["shared_buffers"] = f"{min(64, config().memory.limit // 64 >> 20)}MB"
        wal = WalFiles(destination, entry)
        with (
            data_directory.standalone(data),
            _server(work, entry, settings, wal, check) as connection,
        ):
            if wal.damage and to is None:
                raise BackupDamaged(wal.damage)
            _require_reached(connection, entry, to)
            yield connection
        if into is not None:
            make_way()
            data.rename(into)
            data_directory.sync(into.parent)


def last_commit(connection: Connection) -> datetime | None:
    """The time of the last transaction that recovery replayed."""
    found: datetime | None = connection.execute(
        "SELECT pg_last_xact_replay_timestamp()"
    ).fetchall()[0][0]
    return found


def _target(entry: Entry, to: datetime | None) -> dict[str, str]:
    if not entry.spans or (to is not None and to <= entry.manifest.finished == entry.until):
        return {"recovery_target": "immediate", "recovery_target_timeline": "current"}
    timeline = {"recovery_target_timeline": str(entry.spans[-1].timeline)}
    return timeline | ({"recovery_target_time": to.isoformat(sep=" ")} if to else {})


def _require_reached(connection: Connection, entry: Entry, to: datetime | None) -> None:
    """The server itself fails if it misses a target, but without one it stops at any bad record."""
    if to is None and entry.until and entry.until > entry.manifest.finished:
        reached = last_commit(connection) or entry.manifest.started
        if reached < entry.until - _COMMIT_SKEW:
            raise BackupDamaged(f"The archived WAL is unusable after {time_text(reached)}.")


class _Parts(io.RawIOBase):
    """The tar stream of a base backup."""

    def __init__(self, parts: Iterator[bytes]) -> None:
        self._parts = parts
        self._rest = memoryview(b"")

    def readinto(self, buffer: Any) -> int:
        if not self._rest:
            self._rest = memoryview(next(self._parts, b""))
        count = min(len(buffer), len(self._rest))
        buffer[:count], self._rest = self._rest[:count], self._rest[count:]
        return count


def _unpack(destination: Destination, entry: Entry, data: Path, check: Check) -> None:
    def parts() -> Iterator[bytes]:
        for index in range(entry.manifest.parts):
            check()
            content = destination.read(names.part(entry.id, index))
            scratch.require_space(data, len(content), "a copy of the database")
            yield content

    data.mkdir(mode=0o700)
    try:
        with tarfile.open(fileobj=_Parts(parts()), mode="r|", bufsize=64 << 10) as archive:
            for member in archive:
                path = Path(os.path.normpath(data / member.name))
                if not path.is_relative_to(data):
                    raise BackupDamaged(f"The backup contains the path {member.name}.")
                if member.isdir():
                    path.mkdir(mode=0o700, parents=True, exist_ok=True)
                elif member.isfile() and (source := archive.extractfile(member)):
                    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
                        shutil.copyfileobj(source, file)
    except tarfile.TarError as error:
        raise BackupDamaged(f"The backup cannot be unpacked: {error}.") from None


@contextmanager
def _server(
    work: Path,
    entry: Entry,
    settings: dict[str, str],
    wal: WalFiles,
    check: Check,
) -> Iterator[Connection]:
    host, manifest = programs.installation(), entry.manifest
    postgres, data = host.directory(manifest.postgresql) / "postgres", work / "data"
    with ExitStack() as stack:
        # Not below `work`, whose path may be too long and whose volume may lack sockets and pipes.
        sockets = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="objstore-restore-")))
        request, answer = (_pipe(stack, sockets / name) for name in ("request", "answer"))
        (work / "postgresql.conf").touch()
        (work / "pg_hba.conf").write_text("local all all trust\n")
        (data / "recovery.signal").touch()
        host.hand_over(work)
        host.hand_over(sockets)
        command = [str(postgres), "-D", str(data)]
        places = {
            "config_file": work / "postgresql.conf",
            "hba_file": work / "pg_hba.conf",
            "unix_socket_directories": sockets,
        }
        for name, value in (settings | places).items():
            command += ["-c", f"{name}={value}"]
        server = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=stack.enter_context((work / "log").open("wb")),
            stderr=subprocess.STDOUT,
            start_new_session=True,
            preexec_fn=host.as_server([postgres, data / "x", sockets / "x"]),
            env={"LC_ALL": "C", "PATH": os.defpath, "TZ": "UTC", "PIPES": str(sockets)},
            cwd="/",
        )
        stack.callback(_abort, server)
        _replay(server, work, wal, (request, answer), check)
        try:
            with psycopg.connect(
                host=str(sockets),
                port=5432,
                user=manifest.user,
                dbname=manifest.database,
                options="-c statement_timeout=0",
            ) as connection:
                yield connection
        except psycopg.Error as error:
            raise BackupDamaged(f"The restored database cannot be used: {error}") from error
        server.send_signal(signal.SIGINT)
        if server.wait(STEP_TIMEOUT_S) != 0:
            raise BackupError(f"The restored database did not stop cleanly: {_failure(work)}")


def _replay(
    server: subprocess.Popen[bytes], work: Path, wal: WalFiles, pipes: tuple[int, int], check: Check
) -> None:
    """Hand the server each WAL file that it asks for, until it has recovered."""
    request, answer = pipes
    poller = select.poll()
    poller.register(request, select.POLLIN)
    progressed = clock.monotonic()
    while not _is_ready(work / "data"):
        check()
        if server.poll() is not None:
            failure = f"PostgreSQL cannot recover the backup: {_failure(work)}"
            raise BackupDamaged(f"{wal.damage} {failure}".strip())
        if clock.monotonic() - progressed > STEP_TIMEOUT_S:
            raise BackupError("PostgreSQL made no progress in recovering the backup.")
        if poller.poll(100):
            content = wal.get(os.read(request, 256).decode().strip())
            if content is not None:
                scratch.require_space(work, 2 * len(content), "replaying WAL")
                (work / "next").write_bytes(content)
                programs.installation().hand_over(work / "next")
            os.write(answer, b"no\n" if content is None else b"yes\n")
            progressed = clock.monotonic()


def _pipe(stack: ExitStack, path: Path) -> int:
    os.mkfifo(path, 0o600)
    descriptor = os.open(path, os.O_RDWR)
    stack.callback(os.close, descriptor)
    return descriptor


def _is_ready(data: Path) -> bool:
    """Without hot standby, the postmaster says so only once recovery has ended."""
    try:
        return (data / "postmaster.pid").read_text().splitlines()[7].strip() == "ready"
    except FileNotFoundError, IndexError:
        return False


def _abort(server: subprocess.Popen[bytes]) -> None:
    server.send_signal(signal.SIGQUIT)
    server.wait(STEP_TIMEOUT_S)


def _failure(work: Path) -> str:
    lines = (work / "log").read_text(errors="replace").splitlines()
    fatal = [line for line in lines if "FATAL" in line or "PANIC" in line]
    return (fatal or lines[-1:] or ["its log is empty"])[0]
