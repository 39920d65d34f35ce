"""The checks of the database as a whole: for a start, a scrub, a merge and a new snapshot."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from uuid import UUID

import psycopg

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged, is_contradiction
from objstore_core.jobs.step import NotYet
from storage_nodes.journal import queries
from storage_nodes.journal.checking import copies, derived, findings, pages
from storage_nodes.journal.checking.baseline import Baseline
from storage_nodes.journal.checking.comparison import Comparison
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable
from storage_nodes.journal.checking.scratch import ScratchMap
from storage_nodes.journal.checking.sources import Source

log = logging.getLogger(__name__)

Pace = Callable[[], None]

_LOOK_EVERY_S = 5.0
_PAUSES_S = (0, 0.1, 1)
IS_IN_THE_WAY = """
SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = x'0B7EC7'::integer
   AND pg_backend_pid() = ANY (pg_blocking_pids(pid))
"""
_LOCK = "SELECT pg_try_advisory_lock(hashtext('metadata_check'))"
_ANNOUNCE = "SELECT pg_advisory_lock_shared(hashtext('metadata_check_wanted'))"
_IS_WANTED = "SELECT NOT pg_try_advisory_xact_lock(hashtext('metadata_check_wanted'))"
_SNAPSHOT_NUMBER = "SELECT snapshot FROM journal_state WHERE snapshot IS NOT NULL"
_MISSED_DELETES = "SELECT id FROM missed_delete WHERE id > %s ORDER BY id LIMIT 100"
_COMPARED = """
INSERT INTO metadata_check (compared) VALUES (%s)
    ON CONFLICT (single) DO UPDATE SET compared = excluded.compared
"""
_PASSED = """
INSERT INTO metadata_check (checked, took_s, origin)
VALUES (now() - make_interval(secs => %(took_s)s), %(took_s)s, journal_origin())
    ON CONFLICT (single) DO UPDATE
   SET checked = excluded.checked, took_s = excluded.took_s, origin = excluded.origin, damage = '',
       is_wrong = false
"""
_RENEW_JOURNAL = """
WITH due AS (UPDATE journal_state SET snapshot_schema = NULL WHERE snapshot IS NOT NULL RETURNING 1)
SELECT owe('journal', 'snapshot') FROM due
"""
_AUDIT = """
INSERT INTO audit (actor, action, subject, detail) VALUES ('check', 'metadata.repair', %s, '{}')
"""


@dataclass
class Outcome:
    """`journal_problem` says why the database could not be compared with the journal."""

    repairs: list[str] = field(default_factory=list)
    journal_problem: str = ""
    has_snapshot: bool = True


def connect() -> Connection:
    """A connection for checks and their corrections."""
    settings = {**conninfo.DURABLE_COMMITS, "statement_timeout": 0, "jit": "off"}
    return conninfo.connect(config().database, "objstore check", required=settings, autocommit=True)


def check(
    source: Source, *, pace: Pace = lambda: None, repair: bool = True, with_pages: bool = True
) -> Outcome:
    """Check everything, and record the result. Raises `DatabaseDamaged` or `JournalUnreachable`.

    Without `repair`, nothing is corrected or recorded.
    """
    with ExitStack() as stack:
        if repair:
            stack.enter_context(findings.recording())
        writer, outcome = stack.enter_context(connect()), Outcome()
        writer.execute(_ANNOUNCE)
        while writer.execute(_LOCK).fetchone() != (True,):
            pace()
            time.sleep(0.2)
        began = time.monotonic()
        if with_pages:
            outcome.repairs += pages.verify(writer, repair=repair, pace=pace)
        snapshot = stack.enter_context(closing(_compared(source, pace, is_whole_check=True)))
        if snapshot.journal_problem:
            findings.raise_recorded(writer)  # only the journal can refute that
            outcome.journal_problem = str(snapshot.journal_problem)
            outcome.has_snapshot = bool(snapshot.view.execute(_SNAPSHOT_NUMBER).rowcount)
        if repair:
            snapshot.settle(writer)
            outcome.repairs += derived.correct_usage(snapshot.view, writer)
            derived.correct_digests(snapshot.view, writer)
            derived.correct_slots(writer)
            derived.correct_sequences(writer, snapshot.sequences)
            writer.execute("DELETE FROM ended_session WHERE expires_at < trusted_time(now())")
            outcome.repairs += _repeat_missed_deletes(snapshot.view, writer, pace)
            writer.execute(_PASSED, {"took_s": time.monotonic() - began})
            if outcome.journal_problem and outcome.has_snapshot:
                renew_journal(writer)
            report_repairs(writer, outcome.repairs)
        return outcome


def _compared(source: Source, pace: Pace, *, is_whole_check: bool) -> CheckedSnapshot:
    """An open snapshot whose rows have passed. An internal error that recurs is damage."""
    for pause_s in _PAUSES_S:
        time.sleep(pause_s)
        try:
            with ExitStack() as on_failure:
                snapshot = on_failure.enter_context(closing(CheckedSnapshot(source, pace)))
                if is_whole_check and isinstance(snapshot.journal_problem, JournalUnreachable):
                    raise snapshot.journal_problem
                for _ in snapshot.rows():
                    pass
                if is_whole_check:
                    derived.require_unjournaled(snapshot.view)
                on_failure.pop_all()
                return snapshot
        except psycopg.Error as error:
            message = error.diag.message_primary or str(error)
            if not is_contradiction(error.sqlstate or "", message):
                raise
    raise DatabaseDamaged(f"PostgreSQL reports: {message}.")


def _repeat_missed_deletes(view: Connection, writer: Connection, pace: Pace) -> list[str]:
    after, removed = UUID(int=0), 0
    while ids := [one for (one,) in view.execute(_MISSED_DELETES, [after])]:
        [(count,)] = writer.execute("SELECT repeat_missed_deletes(%s)", [ids])
        after, removed = ids[-1], removed + count
        pace()
    return (
        [f"Versions that damage had hidden from their deletes were removed: {removed}."]
        if removed
        else []
    )


def is_check_waiting(connection: Connection) -> bool:
    """For other work that holds the lock of `check`, and should give it up."""
    return connection.execute(_IS_WANTED).fetchone() == (True,)


def renew_journal(writer: Connection) -> None:
    """Queue a snapshot, which makes all earlier files needless."""
    writer.execute(_RENEW_JOURNAL)


def queue_scrub_for_bad_copies(source: Source) -> None:
    """For a start, which can read the journal's files, but needs the nodes to renew one."""
    with connect() as writer:
        for (first,) in writer.execute(_SNAPSHOT_NUMBER):
            if any(copies.bad_copies(source, first, lambda: None)):
                writer.execute("SELECT metadata_suspect()")


def report_repairs(writer: Connection, repairs: Sequence[str]) -> None:
    """Put them into the log and the audit table."""
    for line in repairs:
        log.warning("Metadata was repaired", extra={"what": line})
        writer.execute(_AUDIT, [line])


class CheckedSnapshot:
    """All journaled rows as of one moment, compared with the journal while they are read."""

    def __init__(self, source: Source, pace: Pace, connection: Connection | None = None) -> None:
        self._snapshot = queries.Snapshot(connection)
        self._scratch = ScratchMap(config().home / "tmp")
        self._outer_pace, self._used_at = pace, time.monotonic()
        self._comparison: Comparison | None = None
        self.about, self.view = self._snapshot.about, self._snapshot.connection
        self.journal_problem: JournalUnusable | None = None
        self.sequences: dict[str, int] = {}
        try:
            baseline = Baseline(self.view, source, self._pace)
            self._comparison = Comparison(baseline, self._scratch, self._snapshot.keys)
            self.sequences = self._comparison.sequences
        except JournalUnusable as problem:
            self.journal_problem = problem
        except BaseException:
            self.close()
            raise

    def rows(self) -> Iterator[Sequence[tuple[str, str]]]:
        """Batches of rows, each with its table. Raises `DatabaseDamaged` after the last."""
        for batch in self._snapshot.rows():
            self._pace()
            if self._comparison:
                for table, row in batch:
                    self._comparison.add(table, row)
            yield batch
        try:
            if self._comparison:
                self._comparison.finish()
        except JournalUnusable as problem:
            self.journal_problem = problem
        if self.journal_problem:
            derived.require_ledger(self.view)
            derived.require_digests(self.view)

    def settle(self, writer: Connection) -> None:
        """After the rows have passed: record that, and bring the ledger into line with them."""
        derived.correct_ledger(self.view, writer)
        if not self.journal_problem:
            writer.execute(_COMPARED, self.view.execute("SELECT now()").fetchone())

    def close(self) -> None:
        """End the transaction."""
        self._scratch.close()
        self._snapshot.close()

    def _pace(self) -> None:
        self._outer_pace()
        if time.monotonic() > self._used_at + _LOOK_EVERY_S:
            self._used_at = time.monotonic()
            # This also keeps the transaction from timing out.
            if self.view.execute(IS_IN_THE_WAY).rowcount:
                raise NotYet("giving way to a migration", after_s=60.0)


def require_intact(source: Source) -> None:
    """For a merge, which would hide damage. Raises `DatabaseDamaged`."""
    with findings.recording(), connect() as writer:
        findings.raise_recorded(writer)
        pages.verify(writer)
        _compared(source, lambda: None, is_whole_check=False).close()
