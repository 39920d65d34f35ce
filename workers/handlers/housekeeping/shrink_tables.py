"""Returns the space of tables and indexes that mass deletes have left mostly empty.

Autovacuum frees only the empty end of a table, and no part of an index. So this moves the remaining
rows to the table's start, and rebuilds the indexes concurrently, one at a time.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from typing import Any, NamedTuple

from objects.maintenance.indexes import UNSAFE_SERVERS
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.jobs.catalogue import SCRUB_METADATA, SHRINK_TABLES
from objstore_core.jobs.models import LEASED, Job
from objstore_core.jobs.step import GiveUp, NotYet, Step
from storage_nodes.cluster import database_disks
from storage_nodes.journal.checking import database, findings, pages
from workers.runtime.context import Context
from workers.runtime.pacing import DutyCycle
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

MIN_WASTE_BYTES = 8 << 20
_SHARE_OF_TIME = 0.25
_PAGE_BYTES = 8192
# A request that changes one of these pages' rows waits for the step.
_PAGES_PER_STEP = 8
# Times the size of the live rows: for their new index entries, and an index with its sort and WAL.
_ROOM_FACTOR = 4

_LOCK = """
SELECT pg_try_advisory_lock(hashtext('indexes'))
   AND pg_try_advisory_lock(hashtext('metadata_check'))
"""
# The planner breaks ties by the indexes' order of creation, so that is kept.
_INDEXES = """
SELECT indexrelid::regclass::text FROM pg_index
 WHERE indrelid = %s::regclass AND indisvalid ORDER BY pg_index.indexrelid
"""
_LEFTOVERS = """
SELECT indexrelid::regclass::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid
 WHERE NOT indisvalid AND relname ~ '_cc(new|old)[0-9]*$'
   AND relnamespace = current_schema()::regnamespace
   AND NOT EXISTS (SELECT FROM pg_stat_progress_create_index WHERE relid = indrelid)
"""


class _Table(NamedTuple):
    name: str
    live_bytes: int
    has_sparse_heap: bool


@handles(SHRINK_TABLES)
def shrink_tables(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """It needs no cursor, because the sizes say what is left to do."""
    duty_cycle = DutyCycle(_SHARE_OF_TIME, context)

    def pace() -> None:
        duty_cycle()
        # The check of an earlier release shows only as its job.
        scrubs = Job.objects.filter(family=SCRUB_METADATA.name, state=LEASED)
        if database.is_check_waiting(connection) or scrubs.exists():
            raise NotYet("giving way to a check of the database", after_s=60)

    with database.connect() as connection:
        if connection.info.server_version in UNSAFE_SERVERS:
            raise GiveUp("PostgreSQL before 14.4 can corrupt an index that it rebuilds. Update it.")
        if connection.execute(_LOCK).fetchone() != (True,):
            raise NotYet("the database is being checked or indexed", after_s=60)
        for (index,) in connection.execute(_LEFTOVERS):
            connection.execute(f"DROP INDEX CONCURRENTLY IF EXISTS {index}")
        for table in _candidates(connection):
            connection.execute(f"ANALYZE {table.name}")
        tables = _candidates(connection)
        if tables and not _is_intact(connection, pace):
            _fail_manual_run(context, "The database may be damaged. Run `objstore cluster verify`.")
            return
        for done, table in enumerate(tables, start=1):
            _shrink(connection, table, pace)
            yield Step(done=done, total=len(tables))
        if not all(map(_has_room, _sparse(connection))):
            _fail_manual_run(context, "The database's disk has too little room to shrink a table.")


def _fail_manual_run(context: Context, reason: str) -> None:
    """A scheduled run just ends, because the next one tries again."""
    if context.detail.get("full"):
        raise GiveUp(reason)


def _sparse(connection: Connection) -> list[_Table]:
    rows = connection.execute("SELECT * FROM sparse_tables(%s)", [MIN_WASTE_BYTES])
    return list(map(_Table._make, rows))


def _candidates(connection: Connection) -> list[_Table]:
    return list(filter(_has_room, _sparse(connection)))


def _has_room(table: _Table) -> bool:
    return database_disks.have_room(_ROOM_FACTOR * table.live_bytes)


def _is_intact(connection: Connection, pace: database.Pace) -> bool:
    """An index may be the only evidence that its table has lost rows."""
    try:
        findings.raise_recorded(connection)
        pages.verify(connection, repair=False, pace=pace)
    except DatabaseDamaged as damage:
        log.warning("The database may be damaged, and is not shrunk", extra={"why": str(damage)})
        connection.execute("SELECT metadata_suspect()")
        return False
    return True


def _shrink(connection: Connection, table: _Table, pace: database.Pace) -> None:
    def before_step() -> None:
        pace()
        if not _has_room(table):
            raise NotYet("the database's disk has too little room", after_s=300)

    vacuum = f"VACUUM (INDEX_CLEANUP ON) {table.name}"
    if table.has_sparse_heap:
        connection.execute(vacuum)
        _move_rows(connection, table, before_step)
    for (index,) in connection.execute(_INDEXES, [table.name]):
        before_step()
        connection.execute(f"REINDEX INDEX CONCURRENTLY {index}")
    # The reindex has waited for the transactions that could still see the rows' former slots.
    connection.execute(vacuum)


def _move_rows(connection: Connection, table: _Table, before_step: database.Pace) -> None:
    [(size_bytes,)] = connection.execute("SELECT pg_relation_size(%s::regclass)", [table.name])
    kept_pages = int(1.2 * table.live_bytes / _PAGE_BYTES) + _PAGES_PER_STEP
    for end in range(size_bytes // _PAGE_BYTES, kept_pages, -_PAGES_PER_STEP):
        before_step()
        [(has_moved,)] = connection.execute(
            "SELECT vacate_pages(%s::regclass, %s, %s)", [table.name, end - _PAGES_PER_STEP, end]
        )
        if not has_moved:
            return
