"""Before a restore, journals the changes that only the previous database has, as a clean stop does.

No node runs, so the files go straight to this host's drives. The database is only read: its cursor
stays, and if the restore fails, the next start writes harmless duplicates.
"""

from __future__ import annotations

import os
import socket
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from itertools import chain
from pathlib import Path

import psutil
import psycopg

from objstore_core.base.config import Database
from objstore_core.base.db import conninfo
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import BackupError, ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.home import database_path
from objstore_site.system.complaint import Complaint
from objstore_site.system.waiting import NotInTime
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files, queries
from storage_nodes.journal.checking.findings import ANSWERING
from storage_nodes.journal.format import Encoder, JournalHeader, Place
from storage_nodes.journal.rebuild import history, new_history
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.remote import RemoteDirectory
from storage_nodes.node.identity import IDENTITY

# Opens the previous database when it is entered.
Previous = AbstractContextManager[Connection]

# For each query, for a shutdown, and for a start that makes no progress.
TIMEOUT_S = 60.0
_CHANGES_PER_FILE = 2000
_SETTINGS = {"autovacuum": "off", "shared_buffers": "64MB"}
_STATE = """
SELECT number, xid::text::bigint, id FROM journal_state
 WHERE lineage = %s AND origin = journal_origin()
"""
_HAS_CHANGE = "SELECT FROM change WHERE (xid, id) = (%s::text::xid8, %s)"
_HAS_LATER_CHANGE = "SELECT FROM change WHERE (xid, id) > (%s::text::xid8, %s) LIMIT 1"
_HAS_SERVED = "SELECT FROM database_history WHERE is_current AND cause = 'start'"
_HAS_LATER_WORK = """
SELECT FROM change WHERE id > %s AND (key IS NOT NULL OR body ->> 'table' = ANY (%s)) LIMIT 1
"""
_AROUND_DAMAGE = "SET enable_indexscan = off; SET enable_bitmapscan = off"
_OUTDATED = "it is older than the data on the drives"


class _Unusable(Exception):
    """The database cannot supply the last changes."""


class _NotCopied(Exception):
    """The database has the last changes, but they cannot be journaled."""


def copy_to_journal(
    previous: Previous, directories: Sequence[Directory], *, accept_gaps: bool = False
) -> str:
    """Returns a warning if changes may be missing from the journal, and otherwise nothing.

    Raises `BackupError` if an intact database has changes that would be lost, unless `accept_gaps`.
    """
    try:
        with previous as connection:
            _copy(connection, directories)
    except (_Unusable, psycopg.Error) as error:
        return warning(str(error))
    except _NotCopied as error:
        if accept_gaps:
            return warning(str(error))
        raise BackupError(
            f"The database's last changes cannot be copied to the journal: {error}. Nothing was"
            " restored. Start the store and stop it cleanly, or accept the loss with --accept-gaps."
        ) from None
    return ""


def complete_journal(connection: Connection, directories: Sequence[Directory]) -> bool:
    """Journal all that a copied database has beyond the drives, which may be older than it.

    False unless a rebuild would then give everything that it has.
    """
    journal = history.find(directories)
    if journal is None or journal.gaps or journal.is_mixed:
        return False
    if (state := connection.execute(_STATE, [journal.lineage]).fetchone()) is None:
        return False
    reached = Place(*state[1:])
    is_known = connection.execute(_HAS_CHANGE, journal.last).rowcount
    if not (is_known or journal.last == reached):
        # An older database has nothing of its own if the journal has each of its histories.
        [(current,)] = connection.execute("SELECT id::text FROM database_history WHERE is_current")
        payloads = chain(
            (row for table, row in journal.snapshot_rows() if table == "database_history"),
            (entry.payload for entry in journal.changes()),
        )
        return journal.last > reached and any(current.encode() in one for one in payloads)
    connection.execute("SET timezone = 'UTC'")
    try:
        _copy_after(connection, directories, journal, state[0] + 1, journal.last)
    except _NotCopied:
        return False
    return True


def salvage(
    data: Path, directories: Sequence[Directory], say: Callable[[str], None] = lambda text: None
) -> bool:
    """Journal the last changes that a damaged database can still give. Returns whether it runs.

    This does not rely on its own record of the journal, which may be what is damaged. Raises
    `ConfigurationError` if it runs, and has changes that a rebuild would lose.
    """
    can_run = False
    try:
        with embedded(data) as connection:
            can_run = True
            try:
                _salvage(connection, directories)
            except psycopg.Error:
                connection.execute(_AROUND_DAMAGE)
                _salvage(connection, directories)
    except (_Unusable, psycopg.Error) as error:
        say(warning(str(error)))
    return can_run


def _salvage(connection: Connection, directories: Sequence[Directory]) -> None:
    if (journal := history.find(directories)) is None:
        return
    try:
        if _is_continued_by(journal, connection):
            number = max(one.name.number for one in (journal.snapshot, *journal.segments)) + 1
            _copy_after(connection, directories, journal, number, journal.last)
            return
        next(journal.snapshot_rows(), None)  # reads `about`
        last_id = max(journal.last.id, int(str(journal.about["change_id_seq"])))
        if connection.execute(_HAS_LATER_WORK, (last_id, sorted(ANSWERING))).rowcount:
            raise _NotCopied("the drives have no snapshot of this database yet")
    except _NotCopied as error:
        raise ConfigurationError(f"Its last changes cannot be journaled: {error}.") from None


def _is_continued_by(journal: history.History, connection: Connection) -> bool:
    with suppress(psycopg.Error):
        [(state,)] = connection.execute("SELECT journal_baseline()")
        reached = state and (state["lineage"], Place(int(state["xid"]), state["id"]))
        if reached == (str(journal.lineage), journal.last):
            return True
    return bool(connection.execute(_HAS_CHANGE, journal.last).rowcount)


def require_clean_stop(data: Path) -> None:
    """Raises `BackupError` if a member's database, killed or still running, may have more."""
    if strict_paths.may_exist(data / "postmaster.pid"):
        raise BackupError(
            "No primary is running, and this host's database was not stopped cleanly, so it may"
            " hold changes that the journal lacks. Nothing was restored. First start the hosts or"
            " run `objstore cluster recover`, or accept the loss with --accept-gaps."
        )


def warning(reason: str) -> str:
    """What to tell the operator of a restore that has only the backup and the journal."""
    return (
        "Unless the store was stopped cleanly, its last seconds of writes, revocations and locks"
        " may be missing. They could not be taken from the previous database:"
        f" {' '.join(reason.split()).rstrip('.')}."
    )


@contextmanager
def external(settings: Database) -> Iterator[Connection]:
    """The database on the operator's own server."""
    if not settings.url:
        raise _Unusable("with --into, it is read only if DATABASE_URL is set")
    with conninfo.connect(settings, "restore", autocommit=True) as connection:
        yield connection


@contextmanager
def embedded(data: Path) -> Iterator[Connection]:
    """The database of a locked home in which no server runs, started on a private socket."""
    if not os.path.exists(data / "PG_VERSION"):
        raise _Unusable("it is missing")
    if any(strict_paths.exists(data / f"{kind}.signal") for kind in ("standby", "recovery")):
        raise _Unusable("it is a standby or an unfinished restore")
    with tempfile.TemporaryDirectory(prefix="objstore-restore-") as work:
        server = EmbeddedPostgres(data, Path(work), log=Path(work, "log"), settings=_SETTINGS)
        try:
            try:
                server.start(timeout_s=TIMEOUT_S)
            except (RuntimeError, NotInTime, Complaint, OSError, ValueError) as error:
                raise _Unusable(str(error)) from None
            with psycopg.connect(
                server.url(), autocommit=True, connect_timeout=int(TIMEOUT_S)
            ) as connection:
                yield connection
        finally:
            stop(server)


def stop(server: EmbeddedPostgres) -> None:
    """Kills a server that does not stop in time."""
    if (process := server.process) is None:
        return
    try:
        server.stop(timeout_s=TIMEOUT_S)
    except subprocess.TimeoutExpired, psutil.TimeoutExpired:
        with suppress(psutil.NoSuchProcess):
            for child in psutil.Process(process.pid).children():
                child.kill()
        process.kill()


@contextmanager
def _deadline(connection: Connection) -> Iterator[None]:
    """Break the connection after `TIMEOUT_S`; a server that hangs enforces no time-out itself."""
    with socket.socket(fileno=os.dup(connection.fileno())) as duplicate:
        timer = threading.Timer(TIMEOUT_S, duplicate.shutdown, [socket.SHUT_RDWR])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


def _copy(connection: Connection, directories: Sequence[Directory]) -> None:
    journal = history.find(directories)
    if journal is None:
        raise _Unusable("the drives have no journal to add them to")
    with _deadline(connection):
        # A duplicate of a change must have the same bytes, or it looks like another database's.
        connection.execute("SET timezone = 'UTC'")
        continuation = _continuation(connection, directories, journal)
    if continuation is not None:
        _copy_after(connection, directories, journal, *continuation)


def _copy_after(
    connection: Connection,
    directories: Sequence[Directory],
    journal: history.History,
    number: int,
    after: Place,
) -> None:
    with _deadline(connection):
        [(horizon,)] = connection.execute("SELECT change_horizon()::text")
    cluster, limits = directories[0].cluster, {"most": _CHANGES_PER_FILE, "horizon": horizon}
    while True:
        with _deadline(connection):
            if not connection.execute(_HAS_LATER_CHANGE, after).rowcount:
                return
            changes = connection.execute(queries.CHANGES, after._asdict() | limits).fetchall()
        if not changes:
            raise _NotCopied("a transaction is still open")
        header = JournalHeader(
            kind="jrn", cluster=cluster, lineage=journal.lineage, number=number, after=after
        )
        encoder = Encoder(header)
        pieces = [encoder.head()]
        pieces += [encoder.entry(xid, row, payload.encode()) for xid, row, payload in changes]
        name = JournalName(number, files.new_attempt(), "jrn")
        _write(directories, name, b"".join([*pieces, encoder.foot()]))
        after = Place(*changes[-1][:2])


def _continuation(
    connection: Connection, directories: Sequence[Directory], journal: history.History
) -> tuple[int, Place] | None:
    """The number of the new files and the change that they follow; None if nothing can be new."""
    ahead = new_history.uncovered(connection, directories).values()
    state = connection.execute(_STATE, [journal.lineage]).fetchone()
    if state is None:
        if ahead:
            raise _Unusable(_OUTDATED)
        if connection.execute(_HAS_SERVED).rowcount:
            raise _NotCopied("the drives have no snapshot of this database yet")
        return None  # the store has not run since its last recovery
    number, reached = state[0], Place(*state[1:])
    # A kill between writing a file and recording it leaves the journal ahead of the cursor.
    has_last = journal.last <= reached or connection.execute(_HAS_CHANGE, journal.last).rowcount
    if not has_last or any(mark.lineage == journal.lineage for mark in ahead):
        raise _Unusable(_OUTDATED)
    # All files share one number, because a higher one would look like another database's work.
    return number + 1, max(reached, journal.last)


def _write(directories: Sequence[Directory], name: JournalName, content: bytes) -> None:
    """One copy is enough, because the restored database takes the changes in."""
    local = [one for one in directories if not isinstance(one, RemoteDirectory)]
    copies, failure = 0, "this host has no drive"
    for directory in sorted(local, key=lambda one: one.journal()[-1:], reverse=True):
        path = directory.file(name)
        try:
            path.parent.mkdir(mode=0o700, exist_ok=True)
            replace_durably(path, content, like=(directory.path / IDENTITY).stat())
            database_path.sync_directory(directory.path)
            copies += 1
        except OSError as error:
            failure = f"no drive of this host is writable ({error})"
        if copies == files.COPIES.width:
            break
    if not copies:
        raise _NotCopied(failure)
