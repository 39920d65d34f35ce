"""What a PostgreSQL that takes no connections yet is doing, seen from its processes."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import psutil

from objstore_core.base.io import strict_paths
from objstore_site.embedded import wal
from objstore_site.system import pid_files

_STARTUP = re.compile(r"postgres: (\S+: )?startup\b")
_CHECKPOINTER = re.compile(r"postgres: (\S+: )?checkpointer\b")


@dataclass(frozen=True)
class Progress:
    """`work` differs between two observations if the server has advanced in between."""

    text: str
    work: object


def observe(data: Path) -> Progress | None:
    """None unless a server is replaying this directory's WAL, or preparing to."""
    replaying, checkpointing = _processes(data)
    if replaying is None:
        return None
    try:
        segment = _current_segment(replaying)
        # A server that waits for more WAL polls for it, so its activity proves nothing.
        polls = any(
            strict_paths.exists(data / f"{kind}.signal") for kind in ("standby", "recovery")
        )
        work = [] if polls and segment else [_work(one) for one in (replaying, *checkpointing)]
    except psutil.Error:
        return None
    if not segment:
        return Progress("PostgreSQL is recovering, and is syncing its files", work)
    start = wal.segment_start(segment)[1]
    end = max((lsn for _, lsn in wal.written_segments(data)), default=start) + wal.SEGMENT_BYTES
    left_mib = max(end - start, wal.SEGMENT_BYTES) >> 20
    text = f"PostgreSQL is recovering, with at most {left_mib} MiB of WAL left to replay"
    return Progress(text, (segment, work))


def copying_work(data: Path) -> object:
    """Changes while pg_rewind or pg_basebackup writes to this directory; None if neither runs."""
    found = []
    for process in psutil.process_iter(["name"]):
        if process.info["name"] in ("pg_rewind", "pg_basebackup"):
            with suppress(psutil.Error):
                if any(word.rpartition("=")[2] == str(data) for word in process.cmdline()):
                    found.append(_work(process))
    return found or None


def _processes(data: Path) -> tuple[psutil.Process | None, list[psutil.Process]]:
    """The process that replays WAL, and the checkpointer, which ends a recovery."""
    try:
        pid = int((data / "postmaster.pid").read_text().split()[0])
        server = psutil.Process(abs(pid))
        if not pid_files.has_working_directory(server, data):
            return None, []
        if pid < 0:  # single-user mode, in which Patroni recovers a former primary
            return server, []
        titles = {}
        for child in server.children():
            with suppress(psutil.Error):
                titles[child] = " ".join(child.cmdline())
    except OSError, ValueError, IndexError, psutil.Error:
        return None, []
    replaying = next((one for one, title in titles.items() if _STARTUP.match(title)), None)
    return replaying, [one for one, title in titles.items() if _CHECKPOINTER.match(title)]


def _current_segment(process: psutil.Process) -> str:
    if in_title := wal.SEGMENT_NAME.search(" ".join(process.cmdline())):
        return in_title[0]
    try:
        names = [Path(file.path).name for file in process.open_files()]
    except psutil.AccessDenied:
        return ""
    return max(filter(wal.SEGMENT_NAME.fullmatch, names), default="")


def _work(process: psutil.Process) -> object:
    # Not every kernel counts a process's I/O, and root needs CAP_SYS_PTRACE to read the count.
    try:
        counters = process.io_counters() if hasattr(process, "io_counters") else None
    except psutil.AccessDenied:
        counters = None
    return process.cpu_times(), counters
