"""Which rows this database has changed that another history does not know of.

They come from the table `change`, which is not trimmed while a drive is in doubt. A recovery
writes no such rows, so it leaves its own changes in `diverged_row` for that time.
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import ConfigurationError
from objstore_site.recovery import access_tables
from objstore_site.recovery.staging import Staged, key_of
from storage_nodes.journal import schema
from storage_nodes.journal.rebuild.history import History
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.registry import TABLES

# Where both histories change one of their rows, it is merged column by column.
MERGED_BY_COLUMN = (*access_tables.IDENTITIES, "tenant", "kms_key", "bucket")

_OWN_HISTORIES = """
SELECT id, first_change, lineage FROM database_history o
 WHERE number > 0 AND NOT EXISTS (SELECT FROM later.database_history t WHERE t.id = o.id)
 ORDER BY number
"""
_HAS_BEGINNING = """
SELECT EXISTS (SELECT FROM change WHERE kind = 'configuration'
    AND body @> jsonb_build_object('table', 'database_history', 'operation', 'insert',
                                   'row', jsonb_build_object('id', %s::uuid)))
"""
# Within the journal's own lineage, transaction ids tell what its files lack.
_OWN_CHANGES = """
INSERT INTO own_change
SELECT kind, bucket_id, key, body - 'extents', body ? 'extents' FROM change c
 WHERE (id >= %s OR %s AND (xid, id) > (%s::text::xid8, %s)
                       AND NOT pg_visible_in_snapshot(xid, %s::pg_snapshot))
   AND NOT EXISTS (SELECT FROM event e WHERE (e.xid, e.id) = (c.xid::text::bigint, c.id)
                                         AND (e.payload ->> 'at')::timestamptz = c.at)
"""
_ROWS = """
INSERT INTO touched SELECT '{table}', jsonb_build_array({key}), body ->> 'operation', NULL
  FROM own_change WHERE body ->> 'table' = '{table}'
"""
_BASE = """
INSERT INTO diverged_row (history, table_name, key, operation, digests)
SELECT (SELECT id FROM database_history WHERE is_current), '{table}', {key}, 'base',
       (SELECT jsonb_object_agg(key, md5(value::text)) FROM jsonb_each(to_jsonb(t)))
  FROM {table} t
"""
_MERGED = """
INSERT INTO diverged_row (history, table_name, key, operation)
SELECT (SELECT id FROM database_history WHERE is_current), tbl, key, op FROM merged
"""


def own_histories(stage: Staged) -> list[tuple[Any, ...]]:
    """The id, first change and lineage of each history that the journal does not know."""
    return stage.run(_OWN_HISTORIES)


def find(stage: Staged) -> None:
    """Fill the temporary tables `own_change`, `touched` and `base`."""
    journal = stage.journal
    own = own_histories(stage)
    fork, first_change, fork_lineage = own[0] if own else (None, None, None)
    if fork and not stage.run(_HAS_BEGINNING, fork)[0][0]:
        raise ConfigurationError(
            "This database no longer has all of its changes since the histories diverged, so they"
            " cannot be merged. Nothing was changed. `objstore reconcile --discard` moves the"
            " other history's files to quarantine instead."
        )
    lineages: set[UUID | None] = {fork_lineage}
    lineages |= {row[0] for row in stage.run("SELECT lineage FROM journal_state")}
    stage.run_file("divergence_tables.sql")
    after, visible = journal.snapshot.header.after, journal.about["visible"]
    stage.run(_OWN_CHANGES, first_change, journal.lineage in lineages, *after, visible)
    for table in TABLES:
        if table.kind is not None:
            names = schema.primary_key(stage.connection, table.name)
            key = ", ".join(f"body #> '{{row,{name}}}'" for name in names)
            stage.run(_ROWS.format(table=table.name, key=key))
    stage.run(
        "INSERT INTO touched SELECT table_name, key, operation, NULL FROM diverged_row"
        " WHERE operation <> 'base' AND history = ANY (%s::uuid[])",
        [row[0] for row in own[1:]],
    )
    stage.run(
        "INSERT INTO base SELECT table_name, key, digests FROM diverged_row"
        " WHERE operation = 'base' AND history = %s",
        fork,
    )
    stage.run_file("touched_objects.sql")


def remember(connection: Connection, *, has_merged: bool) -> None:
    """After a new history has begun: keep what a merge needs if a drive returns with newer data."""
    if not connection.execute("SELECT history_is_in_doubt()").fetchall()[0][0]:
        return
    connection.execute("SET LOCAL timezone = 'UTC'")
    for table in MERGED_BY_COLUMN:
        connection.execute(_BASE.format(table=table, key=key_of(connection, table)))
    if has_merged:
        connection.execute(_MERGED)


def remember_rebuild(connection: Connection, journal: History, report: Report) -> None:
    """`remember` as a step of a rebuild."""
    remember(connection, has_merged=False)
