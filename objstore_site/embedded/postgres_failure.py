"""Why an embedded PostgreSQL does not start, read from its log and its lock file."""

from __future__ import annotations

import re
import shutil
from contextlib import suppress
from pathlib import Path

import psutil

from objstore_core.base.db.damage import DatabaseDamaged, is_damage, is_suspicious
from objstore_core.base.io import strict_paths
from objstore_site.system import exit_codes

_FATAL = re.compile(r"\b(FATAL|PANIC): ")
_EXPLANATION = re.compile(r"\b(DETAIL|HINT): ")
_PREFIX = re.compile(r"^.*? \[\d+\] ([0-9A-Z]{5} )?")
_FATAL_SQLSTATE = re.compile(r"\[\d+\] ([0-9A-Z]{5}) (FATAL|PANIC): ")
_ERROR = re.compile(r"^\d[^[\n]*\[\d+\] ([0-9A-Z]{5}) (?:ERROR|FATAL|PANIC): +(.*)", re.MULTILINE)
_BAD_SETTING = "22023"
_LOST_CATALOG_ROWS = ('role "objstore" does not exist', 'database "postgres" does not exist')
_MAX_NEW_BYTES = 256 << 10
LOCK_FILE_EXISTS, _CANNOT_CONNECT_NOW = "F0001", "57P03"
_LINE_START = r"\S+ \S+ \S+ \[\d+\] \w{5} "
_STARTED = re.compile(_LINE_START + "LOG:  starting PostgreSQL")
_BAD_BACKUP_PAGE = re.compile(
    _LINE_START + r'WARNING:  checksum verification failed in file "\./base/(\d+)/'
)


def error_for(sqlstate: str, message: str) -> RuntimeError:
    """What to raise for a server that does not start or answer."""
    return DatabaseDamaged(message) if is_damage(sqlstate, message) else RuntimeError(message)


def raise_logged_damage(log: Path | None, offset: int, *, is_ready: bool = False) -> None:
    """Raises `DatabaseDamaged` if an error after `offset` shows damage.

    A server that has become ready has accepted its settings, so more errors count then.
    """
    for sqlstate, message in _ERROR.findall(_read(log, offset)):
        is_internal = is_ready and sqlstate != _BAD_SETTING and is_suspicious(sqlstate, message)
        if is_internal or is_damage(sqlstate, message) or message in _LOST_CATALOG_ROWS:
            raise DatabaseDamaged(f"PostgreSQL reports: {message}.")


def damage_in(error: BaseException) -> str:
    """PostgreSQL's description of the damage that led to an error; empty if none did."""
    for cause in exit_codes.causes(error):
        message = " ".join(str(cause).split())
        is_reported = hasattr(cause, "sqlstate") and is_damage(cause.sqlstate or "", message)
        if is_reported or isinstance(cause, DatabaseDamaged):
            return message
    return ""


def may_be_damage(error: BaseException) -> bool:
    """Whether PostgreSQL reported an error that nothing in the environment explains."""
    return any(
        hasattr(cause, "sqlstate") and is_suspicious(cause.sqlstate or "", str(cause))
        for cause in exit_codes.causes(error)
    )


def logged_sqlstate(log: Path | None, offset: int) -> str:
    """The SQLSTATE of the message that `logged_cause` gives; empty if it has none."""
    states = (match[1] for match in _FATAL_SQLSTATE.finditer(_read(log, offset)))
    return next((state for state in states if state != _CANNOT_CONNECT_NOW), "")


def new_errors(log: Path, offset: int) -> tuple[list[tuple[str, str]], int]:
    """The SQLSTATE and text of the last errors after `offset`, and the offset for the next call."""
    if (size_bytes := log.stat().st_size) == offset:
        return [], offset
    start = max(offset if offset < size_bytes else 0, size_bytes - _MAX_NEW_BYTES)
    return _ERROR.findall(_read(log, start)), size_bytes


def logged_cause(log: Path | None, offset: int) -> str:
    """The first fatal message after `offset`, with the lines that explain it."""
    if log is None or not strict_paths.is_file(log):
        return "no log was kept"
    text = _read(log, offset)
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
    except IndexError, ValueError, OSError, psutil.Error:
        return {}
    return {} if is_server else {"PG_GRANDPARENT_PID": str(pid)}


def _read(log: Path | None, offset: int) -> str:
    if log is None or not strict_paths.is_file(log):
        return ""
    with log.open("rb") as file:
        file.seek(offset)
        return file.read().decode(errors="replace")


def _lock_file(data: Path) -> list[bytes]:
    try:
        return (data / "postmaster.pid").read_bytes().split()
    except FileNotFoundError:
        return []


def databases_that_failed_a_backup(log: Path) -> list[int]:
    """The ids of those in which a base backup has met a bad page since the server started.

    `pg_stat_database` does not count a file that has only one.
    """
    found: set[int] = set()
    with suppress(OSError), log.open(errors="replace") as lines:
        for line in lines:
            if _STARTED.match(line):
                found.clear()
            elif page := _BAD_BACKUP_PAGE.match(line):
                found.add(int(page[1]))
    return sorted(found)
