"""Which rows this database has changed that another history does not know of.

They come from the table `change`, which is not trimmed while a drive is in doubt. A recovery
writes no such rows, so it leaves its own changes in `diverged_row`, which is trimmed with it.
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import ConfigurationError
from objstore_site.recovery import columns, shared_history
from objstore_site.recovery.staging import Staged
from storage_nodes.journal import access_tables, schema
from storage_nodes.journal.registry import TABLES

# Where both histories change one of their rows, it is merged column by column.
MERGED_BY_COLUMN = (*access_tables.IDENTITIES, "tenant", "kms_key", "bucket", "bucket_document")
# A merge decides about these by what the versions need.
_LOCATIONS = ("segment", "remote_copy", "database_history")

_CHANGES_ARE_GONE = (
    "This database no longer has all of its changes since the histories diverged, so they cannot be"
    " merged. Nothing was changed. `objstore reconcile --discard` moves the other history's files"
    " to quarantine instead."
)

# A history without a server is known only from a drive's mark.
_OWN_HISTORIES = """
SELECT id, first_change, lineage FROM database_history
 WHERE number > 0 AND id NOT IN (SELECT id FROM later.database_history WHERE server <> '')
 ORDER BY number
"""
HAS_BEGINNING = """
SELECT EXISTS (SELECT FROM change WHERE kind = 'configuration'
    AND body @> jsonb_build_object('table', 'database_history', 'operation', 'insert',
                                   'row', jsonb_build_object('id', %s::uuid)))
"""
# A promoted standby's history counts the last replicated changes as its own. If the other copy's
# snapshot hides them, they must not bring back a grant that it has revoked since.
_WAS_REPLICATED = """(
    kind = 'configuration' AND body ->> 'operation' <> 'delete'
    AND pg_visible_in_snapshot(xid, %(visible)s::pg_snapshot) AND at <= (
        SELECT (inherited ->> 'replayed')::timestamptz FROM database_history WHERE id = %(own)s))"""
# Those of its own histories, those that the files of its own lineage lack, and those of the shared
# history after the other copy left it.
_OWN_CHANGES = f"""
INSERT INTO own_change
SELECT id, kind, bucket_id, key, body - 'extents', body ? 'extents', former FROM change c
 WHERE (id >= %(first_own)s AND {_WAS_REPLICATED} IS NOT TRUE
        OR %(is_own_lineage)s AND (xid, id) > (%(xid)s::text::xid8, %(id)s)
           AND NOT pg_visible_in_snapshot(xid, %(visible)s::pg_snapshot)
        OR xid > %(up_to)s::text::xid8 AND id >= %(first_shared)s)
   AND {shared_history.IS_NOT_LISTED_THERE}
"""
# The other copy had whatever it has deleted. The time tells rows with a chosen or serial id apart.
_SHARED_IDENTITIES = """
DELETE FROM own_change c USING event e, LATERAL (SELECT e.payload -> 'body' AS body) theirs
 WHERE e.kind = 'configuration' AND c.body ->> 'table' = ANY (%s)
   AND (c.body ->> 'operation', theirs.body ->> 'operation') = ('insert', 'delete')
   AND c.body -> 'table' = theirs.body -> 'table'
   AND c.body #> '{row,id}' = theirs.body #> '{row,id}'
   AND (c.body #>> '{row,created}')::timestamptz = (theirs.body #>> '{row,created}')::timestamptz
"""
# Releases up to 0.5.0 recorded a merge only while a drive was in doubt. Such a recovery may have
# taken in whatever this database has of other histories and the journal lacks.
_UNRECORDED_MERGE = """
SELECT 1 FROM database_history h
 WHERE id = ANY (%s::uuid[]) AND cause NOT IN ('start', 'rebuild') AND inherited IS NULL
   AND NOT EXISTS (SELECT FROM diverged_row WHERE history = h.id) AND EXISTS (
       SELECT FROM database_history o LEFT JOIN later.database_history t USING (id)
        WHERE o.position > coalesce(t.position, CASE WHEN o.number = 0 THEN -1 END))
"""
_ROWS = """
INSERT INTO touched SELECT '{table}', jsonb_build_array({key}), body ->> 'operation', NULL
  FROM own_change WHERE body ->> 'table' = '{table}'
"""
# A row's base is its last state here, with this database's updates taken back. It has none if it
# was created here, if a recovery changed it, or if an earlier release did not record enough.
_BASE = """
WITH own AS (
    SELECT id, jsonb_build_array({journaled_key}) AS key, body, former FROM own_change
     WHERE body ->> 'table' = '{table}'
), last AS (
    SELECT DISTINCT ON (key) key, body -> 'row' AS row FROM own ORDER BY key, id DESC
), replaced AS (
    SELECT own.key, jsonb_object_agg(one.key, one.value ORDER BY id DESC) AS digests
      FROM own, jsonb_each(former) one GROUP BY 1
)
INSERT INTO base
SELECT '{table}', last.key, {digests} || coalesce(replaced.digests, '{{}}')
  FROM last LEFT JOIN replaced USING (key) LEFT JOIN {table} t ON {key} = last.key
 WHERE last.key NOT IN (SELECT key FROM touched WHERE tbl = '{table}')
   AND last.key NOT IN (SELECT key FROM own
                         WHERE former IS NULL AND body ->> 'operation' <> 'delete')
"""
_MERGED = """
INSERT INTO diverged_row (history, table_name, key, operation, digests)
SELECT (SELECT id FROM database_history WHERE is_current), tbl, key, op,
       CASE WHEN op IN ('source', 'since') THEN content
            WHEN tbl = 'version' THEN content -> 'columns' END
  FROM (TABLE merged UNION ALL SELECT tbl, key, 'tombstone', NULL FROM tombstone) one
"""
# The recoveries that took in something which this journal lacks.
_FROM_ELSEWHERE = """
SELECT history FROM diverged_row r WHERE operation = 'source' AND history = ANY (%s::uuid[])
   AND (digests ->> 'lineage' <> %s OR digests -> 'last' > to_jsonb(%s::bigint)) AND NOT EXISTS (
       SELECT FROM later.database_history t
        WHERE t.id::text = r.key ->> 0 AND t.server <> '' AND r.digests -> 'position' <= coalesce((
            SELECT one -> 'up_to'
              FROM later.database_history h,
                   jsonb_extract_path(h.inherited, 'accepted', t.id::text) one
             WHERE one -> 'position' = to_jsonb(t.position) LIMIT 1), to_jsonb(t.position)))
"""
_RECALL = """
INSERT INTO touched
SELECT table_name, key, replace(operation, 'undone ', ''),
       ARRAY(SELECT jsonb_array_elements_text(digests))
  FROM diverged_row WHERE operation <> 'source'
   AND starts_with(operation, 'undone ') = %s AND history = ANY (%s::uuid[])
"""
# See `doubtful_access` for the operation `since`, which is no change.
_EARLIER = """
CREATE TEMP TABLE earlier ON COMMIT DROP AS TABLE touched; DELETE FROM touched WHERE op = 'since'
"""
# Such a row came from the time that both histories share.
_DELETED_THERE = """
DELETE FROM touched USING event e, LATERAL (SELECT e.payload -> 'body' AS body) one
 WHERE tbl = '{table}' AND op = 'insert' AND touched.key = jsonb_build_array({key})
   AND body ->> 'table' = '{table}' AND body ->> 'operation' = 'delete'
"""
_UNDONE = """
INSERT INTO merged
SELECT '{table}', CASE WHEN o.{first} IS NULL THEN {key} ELSE {own_key} END,
       CASE WHEN o.{first} IS NULL THEN 'undone delete' WHEN t.{first} IS NULL THEN 'undone insert'
            ELSE 'undone update' END, '{{"columns": ["tags"]}}'
  FROM {table} o FULL JOIN later.{table} t USING ({names})
 WHERE {ours} IS DISTINCT FROM {theirs}
"""


def own_histories(stage: Staged) -> list[tuple[Any, ...]]:
    """The id, first change and lineage of each history that the journal does not know."""
    return stage.run(_OWN_HISTORIES)


def find(stage: Staged) -> bool:
    """Fill the temporary tables `own_change`, `touched`, `earlier` and `base`.

    Returns whether an earlier recovery took in changes that this journal lacks.
    """
    journal = stage.journal
    own = own_histories(stage)
    histories = [row[0] for row in own]
    reached = str(journal.lineage), journal.last.xid
    elsewhere = [row[0] for row in stage.run(_FROM_ELSEWHERE, histories, *reached)]
    fork = shared_history.find(stage)
    if _has_lost_changes(stage, histories, fork, follows_another=bool(elsewhere)):
        raise ConfigurationError(_CHANGES_ARE_GONE)
    stage.run_file("divergence_tables.sql")
    _fill_own_changes(stage, own, fork)
    stage.run(_RECALL, False, elsewhere)
    stage.run(_EARLIER)
    for name in access_tables.IDENTITIES if elsewhere else ():
        if not any(column.sequence for column in schema.columns(stage.connection, name)):
            stage.run(_DELETED_THERE.format(table=name, key=journaled_key(stage, name)))
    stage.run(_RECALL, True, histories)
    for name in MERGED_BY_COLUMN:
        keys = {"key": stage.key(name), "journaled_key": journaled_key(stage, name)}
        digests = columns.digests_of("coalesce(to_jsonb(t), last.row)")
        stage.run(_BASE.format(table=name, digests=digests, **keys))
    for table in TABLES:
        if table.kind is not None:
            stage.run(_ROWS.format(table=table.name, key=journaled_key(stage, table.name)))
    stage.run_file("touched_objects.sql")
    return bool(elsewhere)


def _has_lost_changes(
    stage: Staged, own: list[UUID], fork: shared_history.Fork | None, *, follows_another: bool
) -> bool:
    if own and (not stage.run(HAS_BEGINNING, own[0])[0][0] or stage.run(_UNRECORDED_MERGE, own)):
        return True
    # An earlier merge raises the position in the shared history too, and has its own record.
    if fork is None or follows_another or stage.run(HAS_BEGINNING, fork.history)[0][0]:
        return False
    return shared_history.has_lost_changes(stage, fork)


def _fill_own_changes(
    stage: Staged, own: list[tuple[Any, ...]], fork: shared_history.Fork | None
) -> None:
    history, first_change, lineage = own[0] if own else (None, None, None)
    lineages = {lineage, *(row[0] for row in stage.run("SELECT lineage FROM journal_state"))}
    parameters = stage.journal.snapshot.header.after._asdict() | {
        "visible": stage.journal.about["visible"],
        "is_own_lineage": stage.journal.lineage in lineages,
        "own": history,
        "first_own": first_change,
        "up_to": fork and fork.up_to,
        "first_shared": fork and fork.first_change,
    }
    stage.connection.execute(_OWN_CHANGES.encode(), parameters)
    stage.run(_SHARED_IDENTITIES, list(access_tables.IDENTITIES))


def journaled_key(stage: Staged, table: str) -> str:
    names = schema.primary_key(stage.connection, table)
    return ", ".join(f"body #> '{{row,{name}}}'" for name in names)


def record_undone(stage: Staged) -> None:
    """Record what a restore takes back, so that a later merge does not carry it out again."""
    for table in TABLES:
        if table.name in (*_LOCATIONS, "part", "extent"):
            continue
        names = schema.primary_key(stage.connection, table.name)
        if table.name == "version":
            ours, theirs = "o.tags", "t.tags"
        else:
            ignored = f"'{{{','.join(table.ignore)}}}'::text[]"
            ours, theirs = (f"to_jsonb({row}) - {ignored}" for row in "ot")
        stage.run(
            _UNDONE.format(
                table=table.name,
                names=", ".join(names),
                first=names[0],
                key=stage.key(table.name),
                own_key=stage.key(table.name, "o"),
                ours=ours,
                theirs=theirs,
            )
        )


def remember_merge(connection: Connection) -> None:
    """After a new history has begun: keep what was merged, since any drive may return with more."""
    connection.execute(_MERGED)
