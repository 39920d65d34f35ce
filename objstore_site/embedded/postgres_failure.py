"""Why an embedded PostgreSQL does not start, read from its log and its lock file."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import psutil

_FATAL = re.compile(r"\b(FATAL|PANIC): ")
_EXPLANATION = re.compile(r"\b(DETAIL|HINT): ")
_PREFIX = re.compile(r"^.*? \[\d+\] ")
_TEMPORARY = ("the database system is", "too many clients", "timeout", "closed the connection")


def is_temporary(message: str) -> bool:
    """Whether a connection that failed with this message may succeed later."""
    return any(sign in message for sign in _TEMPORARY)


def logged_cause(log: Path | None, offset: int) -> str:
    """The first fatal message after `offset`, with the lines that explain it."""
    if log is None or not log.is_file():
        return "no log was kept"
    with log.open("rb") as file:
        file.seek(offset)
        text = file.read().decode(errors="replace")
    lines = [_PREFIX.sub("", one) for one in text.splitlines() if "database system is" not in one]
    if not lines:
        return f"it logged nothing, and {shutil.disk_usage(log).free >> 20} MiB are free"
    first = next((index for index, line in enumerate(lines) if _FATAL.search(line)), None)
    if first is None:
        return " ".join(lines[-3:])
    # The cause of a bad configuration file or socket is logged just before the fatal line.
    before = [one for one in lines[:first][-1:] if not re.search("starting Post|listening on", one)]
    after = filter(_EXPLANATION.search, lines[first + 1 : first + 3])
    return " ".join(" ".join([*before, lines[first], *after]).split())


def claims_to_be_ready(data: Path, pid: int) -> bool:
    """Whether the postmaster `pid` has noted that it accepts connections."""
    words = _lock_file(data)
    return words[:1] == [b"%d" % pid] and words[-1] == b"ready"


def stale_lock_variables(data: Path) -> dict[str, str]:
    """Make PostgreSQL disregard the pid in its lock file if that is not this directory's server.

    A restarted container reuses pids at once. Unlike deleting the file, this keeps PostgreSQL's
    check for surviving backends.
    """
    try:
        pid = abs(int(_lock_file(data)[0]))
        holder = psutil.Process(pid)
        is_server = holder.name().startswith("post") and data.samefile(holder.cwd())
    except psutil.NoSuchProcess:
        is_server = False
    except (IndexError, ValueError, OSError, psutil.Error):
        return {}
    return {} if is_server else {"PG_GRANDPARENT_PID": str(pid)}


def _lock_file(data: Path) -> list[bytes]:
    try:
        return (data / "postmaster.pid").read_bytes().split()
    except FileNotFoundError:
        return []
