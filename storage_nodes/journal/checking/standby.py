"""Checks a standby's copy, so that damage is not promoted and then replicated to intact copies.

The primary has passed the same checks, so any unexplained error here is damage.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

import psycopg

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged, is_suspicious
from storage_nodes.journal.checking import commit_log, database, derived, extensions, pages
from storage_nodes.journal.checking.database import CheckedSnapshot, Pace
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.checking.sources import Source

_RENEW_EVERY_S, _REPLAY_WITHIN_S, _CONFIRM_AFTER_S = 5.0, 60.0, 2.0
# libpq passes no SQLSTATE on from a failed connection.
_LOST_CATALOG = re.compile("FATAL: .*(cache lookup failed|could not open relation|does not exist)")
_HAS_REPLAYED = "SELECT WHERE pg_is_in_recovery() AND pg_last_wal_replay_lsn() >= %s::pg_lsn"


class StandbyBehind(Exception):
    """The server is behind, or the primary's state does not allow a check."""


class _ComparisonFailed(DatabaseDamaged):
    """A finding that does not come from the pages, so it may hold for every copy."""


def check(
    primary: Connection, connect: Callable[[], Connection], source: Source | None, pace: Pace
) -> None:
    """Raises `DatabaseDamaged`. After any other error, nothing is known.

    `connect` opens a session on the standby. All connections are in autocommit mode. Without a
    `source`, only the pages are checked.
    """
    tools = extensions.share(primary)
    with _as_damage():  # not repeated, because a lost catalog can crash the server at this point
        connect().close()
    # A concurrent migration can fail one pass.
    with suppress(DatabaseDamaged):
        return _check_once(primary, connect, tools, source, pace)
    time.sleep(_CONFIRM_AFTER_S)
    try:
        return _check_once(primary, connect, tools, source, pace)
    except DatabaseDamaged as damage:
        with suppress(psycopg.Error):  # a clone would inherit any damage of the primary
            primary.execute("SELECT metadata_suspect()")
        if source is not None and isinstance(damage, _ComparisonFailed):
            _require_primary_passes(source, pace)
        raise


def _require_primary_passes(source: Source, pace: Pace) -> None:
    """A replicated difference, or another release's schema, would condemn all standbys at once."""
    try:
        _compare(database.connect(), source, pace)
    except _ComparisonFailed as failure:
        raise StandbyBehind(f"The primary fails the comparison too. {failure}") from failure


def _check_once(
    primary: Connection,
    connect: Callable[[], Connection],
    tools: extensions.Tools,
    source: Source | None,
    pace: Pace,
) -> None:
    with _as_damage(), connect() as standby, closing(_Horizon(primary, standby, pace)) as horizon:
        pages.verify(standby, repair=False, pace=horizon.advance, tools=tools)
        rolled_back = commit_log.sample_rolled_back(standby)
        if lost := _on_primary(primary, commit_log.FIRST_COMMITTED, rolled_back).fetchone():
            raise DatabaseDamaged(f"The commit log has lost transaction {lost[0]}.")
        if source is not None:
            _compare(connect(), source, horizon.keep)


@contextmanager
def _as_damage() -> Iterator[None]:
    try:
        yield
    except psycopg.Error as error:
        message = error.diag.message_primary or " ".join(str(error).split())
        if is_suspicious(error.sqlstate or "", message) or _LOST_CATALOG.search(message):
            raise DatabaseDamaged(f"PostgreSQL reports: {message}.") from error
        raise


def _compare(server: Connection, source: Source, pace: Pace) -> None:
    server.autocommit = False
    try:
        with (
            _as_damage(),
            closing(server),
            closing(CheckedSnapshot(source, pace, server)) as snapshot,
        ):
            if isinstance(snapshot.journal_problem, JournalUnreachable):
                raise snapshot.journal_problem
            for _ in snapshot.rows():
                pass
            derived.require_unjournaled(snapshot.view)
    except DatabaseDamaged as damage:
        raise _ComparisonFailed(str(damage)) from damage


def _on_primary(primary: Connection, statement: str, *parameters: object) -> psycopg.Cursor:
    try:
        return primary.execute(statement, parameters or None)
    except psycopg.Error as error:  # which says nothing about the standby's files
        raise StandbyBehind(f"The primary does not answer: {error}") from error


class _Horizon:
    """A snapshot on the primary, which keeps vacuum from removing rows that the standby reads.

    Replaying such a removal would wait for the check, and then cancel it. `hot_standby_feedback`
    has the same effect, but its replication slot would also hold vacuum for a host that is down.
    """

    def __init__(self, primary: Connection, standby: Connection, pace: Pace) -> None:
        self._primary, self._standby, self._pace = primary, standby, pace
        self._due_at = 0.0

    def advance(self) -> None:
        """Between two statements on the standby."""
        if not self._is_due():
            return
        self.close()
        _on_primary(self._primary, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        position = _on_primary(self._primary, "SELECT pg_current_wal_flush_lsn()::text").fetchone()
        deadline = time.monotonic() + _REPLAY_WITHIN_S
        while not self._standby.execute(_HAS_REPLAYED, position).rowcount:
            if time.monotonic() > deadline:
                raise StandbyBehind("It is more than a minute behind the primary.")
            time.sleep(0.05)

    def keep(self) -> None:
        """Within a transaction on the standby. It keeps the snapshot from timing out."""
        if self._is_due() and _on_primary(self._primary, database.IS_IN_THE_WAY).rowcount:
            raise StandbyBehind("The check gives way to a migration.")

    def close(self) -> None:
        with suppress(psycopg.Error):
            self._primary.rollback()

    def _is_due(self) -> bool:
        self._pace()
        if time.monotonic() < self._due_at:
            return False
        self._due_at = time.monotonic() + _RENEW_EVERY_S
        return True
