"""Reads every page of the database, and compares each table with its indexes.

Checksums reveal noise. They do not reveal a page that reads as zeros, a shortened file or an older
page. Those leave index entries without a row, or rows without an index entry.
"""

from __future__ import annotations

import struct
import time
from array import array
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, TypeVar

import psycopg

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged, is_suspicious
from storage_nodes.journal.checking import commit_log, extensions
from storage_nodes.journal.checking.findings import ANSWERING, lost_rows

Result = TypeVar("Result")

_PAGES_PER_STEP = 512
# The start of a page: its LSN, checksum and flags, and the end of its line pointers.
_HEADER = struct.Struct("=II4xH")
_HEADER_BYTES, _POINTER_BYTES = 24, 4
_CONCURRENTLY_FROM_BYTES = 64 << 20
# Emptying one of these loses only statistics, or what a job works out again.
_DISPOSABLE = (
    "job_done", "traffic_sample", "capacity_sample", "failed_request", "access_key_use",
    "segment_check", "quota_bound", "row_digest", "row_slot", "former_slot",
)  # fmt: skip
# amcheck knows only B-trees. This GIN index says whether a drive still holds data.
_DISAGREEMENTS = {
    "segment_drives": """
        SELECT drive FROM (
            SELECT drive, count(*) FROM segment, LATERAL (SELECT DISTINCT unnest(drives) AS drive) d
             GROUP BY 1) scanned
         WHERE count <> (SELECT count(*) FROM segment WHERE drives @> ARRAY[drive])
    """
}
# The access methods 403 and 2742 are B-tree and GIN.
_TABLES = """
SELECT c.oid, c.oid::regclass::text, coalesce(pg_partition_root(c.oid), c.oid)::regclass::text,
       c.relkind = 'S', c.oid < 16384 AND c.relhasindex, coalesce(pg_relation_size(c.oid), 0),
       pg_relation_size(c.oid, 'vm') + pg_relation_size(c.oid, 'fsm') > 0,
       ARRAY(SELECT i.oid::regclass::text FROM pg_index JOIN pg_class i ON i.oid = indexrelid
              WHERE indrelid = c.oid AND indisvalid AND indisready AND i.relam = 403
              ORDER BY indpred IS NOT NULL, i.oid),
       ARRAY(SELECT i.oid::regclass::text FROM pg_index JOIN pg_class i ON i.oid = indexrelid
              WHERE indrelid = c.oid AND indisvalid AND i.relam = 2742)
  FROM pg_class c
 WHERE c.relkind IN ('r', 't', 'S') AND c.relpersistence <> 't'
   AND NOT (c.relpersistence = 'u' AND pg_is_in_recovery())
   AND (%s OR c.relnamespace = current_schema()::regnamespace AND pg_has_role(c.relowner, 'USAGE'))
 ORDER BY c.oid
"""
# A table whose row in pg_class is lost would go unchecked. The test of relkind reads the table
# itself, where an index alone would still list the row.
_UNLISTED = """
SELECT typrelid FROM pg_type WHERE typrelid <> 0 AND typnamespace = current_schema()::regnamespace
 UNION SELECT * FROM (SELECT unnest(ARRAY[indexrelid, indrelid]) FROM pg_index
                      UNION ALL SELECT seqrelid FROM pg_sequence) every_schema WHERE %s
EXCEPT SELECT oid FROM pg_class WHERE relkind <> ''
"""
# The tables that have no pages, and whose indexes have only their first.
_UNUSED = """
SELECT id FROM unnest(%s::oid[]) id WHERE NOT EXISTS (
    SELECT FROM pg_index WHERE indrelid = id
       AND pg_relation_size(indexrelid) <> current_setting('block_size')::int)
"""
_UNUSED_PER_STEP = 25
_PAGE_COUNT = "SELECT pg_relation_size(%s::text::regclass) / current_setting('block_size')::int"
_HEADERS = f"""
SELECT string_agg(substr({{prefix}}get_raw_page(%s, n), 1, {_HEADER.size}), '' ORDER BY n),
       CASE WHEN pg_is_in_recovery()
            THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
            ELSE pg_current_wal_insert_lsn() END - '0/0'
  FROM generate_series(%s::bigint, %s::bigint - 1) n
"""
_READ_MAPS = """
SELECT count({prefix}get_raw_page(%s, fork, n)) FROM unnest(ARRAY['fsm', 'vm']) fork,
    generate_series(0, pg_relation_size(%s::oid, fork) / current_setting('block_size')::int - 1) n
"""
# The last row that these index pages point to in each table page. Pivot entries are left out.
_TARGETS = """
SELECT place[0]::bigint, max(place[1])::integer FROM (
    SELECT unnest(coalesce(item.tids, ARRAY[item.htid]))::text::point AS place
      FROM (VALUES (%s::bigint, %s::bigint, %s::text)) step (start, stop, name),
           generate_series(start, least(stop, pg_relation_size(name::regclass)
                                              / current_setting('block_size')::int) - 1) n,
           {prefix}bt_page_items({prefix}get_raw_page(name, n)) item
     WHERE item.tids IS NOT NULL OR item.htid = item.ctid) places
 GROUP BY 1
"""


@dataclass(frozen=True)
class _Table:
    """Names are quoted by the server. `root` is the partitioned table, or the name again."""

    oid: int
    name: str
    root: str
    is_sequence: bool
    is_catalog: bool
    size_bytes: int
    has_maps: bool
    indexes: list[str]
    inverted_indexes: list[str]


def verify(
    connection: Connection,
    *,
    repair: bool = True,
    max_table_bytes: int | None = None,
    pace: Callable[[], None] = lambda: None,
    tools: extensions.Tools | None = None,
) -> list[str]:
    """Returns the repairs that it made, and raises `DatabaseDamaged` if those do not suffice.

    The connection's transaction, if any, is committed. Larger tables than the limit are skipped.
    A standby needs the `tools` that its primary has shared.
    """
    with _autocommit(connection):
        tools = tools or _confirmed(extensions.load, connection)
        checker = _Checker(connection, tools, repair, pace)
        for table in checker.without_unused(_confirmed(checker.tables)):
            if max_table_bytes is None or table.size_bytes <= max_table_bytes:
                checker.check(table)
        _confirmed(commit_log.verify, connection)
        return checker.repairs


@contextmanager
def _autocommit(connection: Connection) -> Iterator[None]:
    connection.commit()
    before, connection.autocommit = connection.autocommit, True
    try:
        yield
    finally:
        if not connection.closed:
            connection.autocommit = before


def _confirmed(check: Callable[..., Result], *arguments: Any) -> Result:
    """A concurrent vacuum or schema change can fail a check, but only damage does so each time."""
    for pause_s in (0, 0.01, 0.1):
        if pause_s:
            time.sleep(pause_s)
        try:
            return check(*arguments)
        except DatabaseDamaged as error:
            failure = error
        except psycopg.Error as error:
            message = error.diag.message_primary or str(error)
            if not is_suspicious(error.sqlstate or "", message):
                raise
            failure = DatabaseDamaged(f"PostgreSQL reports: {message}.")
    raise failure


class _Checker:
    def __init__(
        self,
        connection: Connection,
        tools: extensions.Tools,
        repair: bool,
        pace: Callable[[], None],
    ) -> None:
        self._connection, self._may_repair, self._pace = connection, repair, pace
        self._tools = tools
        self.repairs: list[str] = []

    def tables(self) -> list[_Table]:
        tables = [_Table(*row) for row in self._run(_TABLES, self._tools.reads_pages)]
        names = {table.name for table in tables}
        lacks_index = any(table.is_catalog and not table.indexes for table in tables)
        lacks_catalog = self._tools.reads_pages and not names >= {"pg_class", "pg_index"}
        if lacks_index or lacks_catalog or self._run(_UNLISTED, self._tools.reads_pages):
            raise DatabaseDamaged("Rows of PostgreSQL's catalog are missing.")
        # The first finding ends the check, and must not hide one that stops requests.
        return sorted(
            tables, key=lambda one: (not one.is_catalog, one.root not in ANSWERING, one.size_bytes)
        )

    def without_unused(self, tables: list[_Table]) -> list[_Table]:
        """Most tables have never had a row. They pass together, or else are checked one by one."""
        left = {one.oid: one for one in tables}
        empty = [
            one.oid for one in tables if not (one.size_bytes or one.is_sequence or one.has_maps)
        ]
        with suppress(psycopg.Error):
            unused = [left[oid] for (oid,) in self._run(_UNUSED, empty)]
            for start in range(0, len(unused), _UNUSED_PER_STEP):
                step = unused[start : start + _UNUSED_PER_STEP]
                if function := self._tools.index_check:
                    query = f"SELECT {function}(name::regclass, false) FROM unnest(%s::text[]) name"
                    self._run(query, [index for one in step for index in one.indexes])
                for one in step:
                    self._run(f"SELECT ctid FROM ONLY {one.name} LIMIT 1")
                    del left[one.oid]
        return list(left.values())

    def check(self, table: _Table) -> None:
        try:
            self._check(table)
        except DatabaseDamaged:
            if not table.is_catalog and not self._exists(table.name):
                return  # an expired partition
            if not (self._may_repair and table.root in _DISPOSABLE):
                raise
            _confirmed(self._run, f"TRUNCATE {table.name}")
            self.repairs.append(f"The table {table.name} was damaged, and has been emptied.")

    def _check(self, table: _Table) -> None:
        slots = _confirmed(self._read, table)
        broken = [index for index in table.indexes if not self._is_intact(index)]
        if slots and len(broken) == len(table.indexes) > 1:
            raise lost_rows(table.root, "disagrees with all of its indexes")
        # This comes first, because a reindex removes the evidence.
        witness = next((index for index in table.indexes if index not in broken), None)
        if witness and self._tools.reads_pages:
            for first, end in self._steps(witness, first=1):
                _confirmed(self._require_rows, table, slots, (first, end, witness))
        for index in broken:
            self._repair(table, index)
        for index in table.inverted_indexes:
            try:
                _confirmed(self._check_inverted, index)
            except DatabaseDamaged:
                self._repair(table, index)
        if table.is_sequence or not slots:  # this comes last, because the planner reads indexes
            [(count,)] = _confirmed(self._run, f"SELECT count(ctid) FROM ONLY {table.name}")
            if table.is_sequence and not count:
                raise DatabaseDamaged(f"The sequence {table.name} has lost its value.")
        if table.has_maps and self._tools.reads_pages:
            _confirmed(self._check_maps, table)

    def _read(self, table: _Table) -> array[int]:
        """The number of line pointers in each page, if pages can be inspected."""
        slots = array("h")
        if self._tools.reads_pages and table.size_bytes:
            for first, end in self._steps(table.name):
                slots.extend(self._slots(table.name, first, end))
        return slots

    def _slots(self, relation: str, first: int, end: int) -> Iterator[int]:
        [(headers, wal_end)] = self._inspect(_HEADERS, relation, first, end)
        for high, low, pointers_end in _HEADER.iter_unpack(headers):
            if high << 32 | low > wal_end:
                raise DatabaseDamaged(f"A page of {relation} is newer than the write-ahead log.")
            yield (pointers_end - _HEADER_BYTES) // _POINTER_BYTES  # negative for a zeroed page

    def _require_rows(self, table: _Table, slots: array[int], step: tuple[int, int, str]) -> None:
        for page, slot in self._inspect(_TARGETS, *step):
            if page < len(slots) and slot <= slots[page]:
                continue
            # The row may have been written since the table was read.
            [(count,)] = self._run(_PAGE_COUNT, table.name)
            if page >= count or slot > next(self._slots(table.name, page, page + 1)):
                raise lost_rows(table.root, f"has lost rows in page {page}")

    def _is_intact(self, index: str) -> bool:
        try:
            if function := self._tools.index_check:
                _confirmed(self._run, f"SELECT {function}(%s::text::regclass, true)", index)
        except DatabaseDamaged:
            return not self._exists(index)
        return True

    def _check_inverted(self, index: str) -> None:
        """The pages come first, because a search that meets a zeroed one crashes the server."""
        for first, end in self._steps(index) if self._tools.reads_pages else ():
            if min(self._slots(index, first, end)) < 0:
                raise DatabaseDamaged(index)
        with self._connection.transaction():
            self._run("SET LOCAL enable_seqscan = off; SET LOCAL jit = off")
            if index in _DISAGREEMENTS and self._run(_DISAGREEMENTS[index]):
                raise DatabaseDamaged(index)

    def _repair(self, table: _Table, index: str) -> None:
        if not self._may_repair:
            raise DatabaseDamaged(f"The index {index} is damaged.")
        _confirmed(self._reindex, table, index)
        self.repairs.append(f"The index {index} was damaged, and has been rebuilt.")

    def _reindex(self, table: _Table, index: str) -> None:
        # Before 14.4, a concurrent reindex can leave out rows that are updated meanwhile.
        is_unsafe = self._connection.info.server_version < 140004
        if is_unsafe or table.is_catalog or table.size_bytes < _CONCURRENTLY_FROM_BYTES:
            with self._connection.transaction():
                # Requests would queue up behind a lock that waits for a long reader.
                self._connection.execute(f"SET LOCAL lock_timeout = '3s'; REINDEX INDEX {index}")
        else:
            self._run(f"DROP INDEX CONCURRENTLY IF EXISTS {index}_ccnew")  # an interrupted attempt
            self._run(f"REINDEX INDEX CONCURRENTLY {index}")

    def _check_maps(self, table: _Table) -> None:
        """A bad visibility map lets scans return deleted rows, and any bad map fails backups."""
        with suppress(psycopg.errors.DataCorrupted):
            self._inspect(_READ_MAPS, table.name, table.oid)
            if not self._inspect("SELECT {prefix}pg_check_visible(%s::oid) LIMIT 1", table.oid):
                return
        if self._may_repair:
            self._run(f"VACUUM (DISABLE_PAGE_SKIPPING, SKIP_LOCKED) {table.name}")

    def _steps(self, relation: str, first: int = 0) -> Iterator[tuple[int, int]]:
        [(count,)] = _confirmed(self._run, _PAGE_COUNT, relation)
        for start in range(first, count, _PAGES_PER_STEP):
            yield start, min(start + _PAGES_PER_STEP, count)

    def _exists(self, relation: str) -> bool:
        query = "SELECT 1 FROM pg_class WHERE oid::regclass::text = %s"
        return bool(_confirmed(self._run, query, relation))

    def _inspect(self, template: str, *parameters: object) -> list[tuple[Any, ...]]:
        return self._run(template.format(prefix=self._tools.prefix), *parameters)

    def _run(self, statement: str, *parameters: object) -> list[tuple[Any, ...]]:
        self._pace()
        cursor = self._connection.execute(statement, parameters or None)
        return cursor.fetchall() if cursor.rownumber is not None else []
