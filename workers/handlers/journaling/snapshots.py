"""Writes a snapshot, and publishes it only if something independent confirms its rows.

That is the journal so far or, where that is unusable, the database's indexes and the ledger.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from typing import NamedTuple

import psycopg

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged, is_contradiction, is_damage
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import queries
from storage_nodes.journal.checking import database, findings, pages
from storage_nodes.journal.checking.database import CheckedSnapshot, Pace
from storage_nodes.journal.checking.sources import Nodes
from storage_nodes.journal.files import Writing, new_attempt
from storage_nodes.journal.format import Encoder, JournalHeader
from storage_nodes.stores.base import Purpose
from workers.helpers.storage import Storage, run

_PIECE_BYTES = 1 << 20
_AGAIN_AFTER_S = 15.0
MAX_OVERDUE_DELETES = 10_000
_OVERDUE_DELETES = """
SELECT FROM missed_delete WHERE created < now() - interval '3 days' OFFSET %s LIMIT 1
"""


class Written(NamedTuple):
    """A published snapshot."""

    number: int
    holders: list[int]
    rows: int
    size_bytes: int


def write(known: queries.State, here: Storage, drives: Sequence[int], pace: Pace) -> Written:
    """Raises `NotYet` if the database may be damaged."""
    try:
        with database.connect() as writer:
            findings.raise_recorded(writer)
            _clear_overdue_deletes(known, here, writer, pace)
            if (after := queries.take_number(known)) is None:
                raise NotYet("another journal job ran concurrently", after_s=2.0)
            header = JournalHeader(
                kind="snap",
                cluster=here.cluster,
                lineage=known.lineage,
                number=known.number + 1,
                after=after,
                version=known.version,
            )
            with closing(CheckedSnapshot(Nodes(here.stores), pace)) as snapshot:
                if snapshot.journal_problem and known.number:
                    _require_other_evidence(known, snapshot, writer, pace)
                written = _write_rows(
                    header, snapshot, here, drives, is_first=known.snapshot is None
                )
                snapshot.settle(writer)
                return written
    except (DatabaseDamaged, psycopg.Error) as error:
        if isinstance(error, psycopg.Error):
            reported = error.sqlstate or "", str(error)
            if not (is_damage(*reported) or is_contradiction(*reported)):
                raise
        # The whole check decides, because a damaged index would look the same.
        statements.rows("SELECT metadata_suspect()")
        raise NotYet(f"the database may be damaged: {error}", after_s=_AGAIN_AFTER_S) from error


def _clear_overdue_deletes(
    known: queries.State, here: Storage, writer: Connection, pace: Pace
) -> None:
    """Only a check clears missed deletes, so they pile up while its job is paused."""
    may_wait = known.snapshot is not None and not known.file_is_missing
    if may_wait and writer.execute(_OVERDUE_DELETES, [MAX_OVERDUE_DELETES]).rowcount:
        with suppress(findings.JournalUnreachable):
            database.check(Nodes(here.stores), pace=pace)


def _require_other_evidence(
    known: queries.State, snapshot: CheckedSnapshot, writer: Connection, pace: Pace
) -> None:
    may_wait = known.snapshot is not None and not known.file_is_missing
    if may_wait and isinstance(snapshot.journal_problem, findings.JournalUnreachable):
        raise NotYet(str(snapshot.journal_problem), after_s=_AGAIN_AFTER_S)
    if not _has_fresh_pages():
        pages.verify(writer, repair=False, pace=pace)


def _has_fresh_pages() -> bool:
    return bool(statements.one("SELECT metadata_is_fresh()"))


def _write_rows(
    header: JournalHeader,
    snapshot: CheckedSnapshot,
    here: Storage,
    drives: Sequence[int],
    *,
    is_first: bool,
) -> Written:
    name, encoder = JournalName(header.number, new_attempt(), "snap"), Encoder(header)
    was_comparable = snapshot.journal_problem is None
    # Nothing can be freed before the first snapshot, so that one may use the whole reserve.
    purpose: Purpose = "moved" if is_first else "shard"
    writing = run(Writing.begin(here.stores, drives, name, here.avoided, purpose=purpose))
    try:
        first = f'{{"kind":"snapshot","body":{snapshot.about}}}'.encode()
        pieces = [encoder.head(), encoder.entry(0, 0, first)]
        for batch in snapshot.rows():
            for table, row in batch:
                payload = f'{{"kind":"{table}","body":{row}}}'.encode()
                pieces.append(encoder.entry(0, encoder.count, payload))
            if encoder.stored_bytes - writing.length >= _PIECE_BYTES:
                run(writing.append([b"".join(pieces)]))
                pieces = []
        if was_comparable and snapshot.journal_problem and not _has_fresh_pages():
            raise DatabaseDamaged(str(snapshot.journal_problem))
        run(writing.append([b"".join([*pieces, encoder.foot()])]))
        return Written(header.number, run(writing.publish()), encoder.count - 1, encoder.length)
    except BaseException:
        run(writing.abandon())
        raise
