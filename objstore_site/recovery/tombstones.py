"""Keeps a second merge from bringing back what the journal of the first one has deleted.

Two journals may share changes that this database missed. A version or identity that one of them
has since deleted never reaches the database, so the first merge has no deletion to remember.
"""

from __future__ import annotations

from typing import Any

from objstore_site.recovery.divergence import journaled_key
from objstore_site.recovery.staging import Staged, name_of
from storage_nodes.journal import schema
from storage_nodes.journal.access_tables import IDENTITIES, SWITCHES
from storage_nodes.journal.registry import BY_NAME

# The column with the time of each one's creation.
_CREDENTIALS = {
    "access_key": "created",
    "api_token": "created",
    "ssh_key": "created",
    "auth_user": "date_joined",
}
_EVENTS = "event e, LATERAL (SELECT e.payload -> 'body' AS body) one"
# Beyond this transaction, the journal has changes that no merged journal can have seen.
_SHARED = """least((SELECT xid FROM shared_until), (
    SELECT t.position FROM later.database_history t JOIN database_history USING (id)
     WHERE t.number > 0 ORDER BY t.number DESC LIMIT 1))"""
_ROW_EVENTS = f"""
SELECT jsonb_build_array({{journaled_key}}) AS key, e.xid FROM {_EVENTS}
 WHERE e.kind = '{{kind}}' AND body ->> 'table' = '{{table}}' AND body ->> 'operation' = %s
"""
_DELETED_ROWS = f"""
INSERT INTO tombstone SELECT '{{table}}', key FROM ({_ROW_EVENTS}) deleted WHERE xid > {_SHARED}
EXCEPT SELECT '{{table}}', {{key}} FROM {{table}} t
"""
_DELETED_VERSIONS = f"""
INSERT INTO tombstone SELECT 'version', jsonb_build_array(body -> 'id') FROM {_EVENTS}
 WHERE e.kind = 'delete' AND e.xid > {_SHARED}
   AND NOT EXISTS (SELECT FROM version WHERE id = (body ->> 'id')::uuid)
"""
_ROWS_CREATED_AGAIN = f"""
DELETE FROM touched WHERE op = 'tombstone' AND tbl = '{{table}}'
   AND key IN (SELECT key FROM ({_ROW_EVENTS}) created WHERE xid > {_SHARED})
"""
# A replica has the same id wherever it arrives.
_VERSIONS_CREATED_AGAIN = f"""
DELETE FROM touched WHERE op = 'tombstone' AND tbl = 'version' AND key IN (
    SELECT jsonb_build_array(body -> 'id') FROM {_EVENTS}
     WHERE e.kind IN ('put', 'complete', 'marker') AND e.xid > {_SHARED})
"""
# An operator's recovery may have brought deleted versions back on purpose.
_VERSIONS_RESTORED = """
DELETE FROM touched WHERE op = 'tombstone' AND tbl = 'version' AND EXISTS (
    SELECT FROM later.database_history t WHERE number > 0 AND cause IN ('restore', 'reconcile')
       AND NOT EXISTS (SELECT FROM database_history o WHERE (o.id, o.cause) = (t.id, t.cause)))
"""
# The margin is for the hosts' clocks. An earlier release did not record the time.
_END_OF_MERGED = """(
    SELECT max(coalesce((digests ->> 'at')::timestamptz, 'infinity')) + interval '5 minutes'
      FROM diverged_row WHERE operation = 'source')"""
# As an undone update, it stays disabled if the same journal is merged again.
_DISABLE_DOUBTFUL = f"""
WITH disabled AS (
    UPDATE later.{{table}} t SET {{switch}} = {{off}}
     WHERE {{switch}} <> {{off}} AND t.{{created}} <= {_END_OF_MERGED}
       AND {{key}} NOT IN (SELECT key FROM ({_ROW_EVENTS}) created WHERE xid > {_SHARED})
       AND NOT EXISTS (SELECT FROM {{table}} o WHERE o.id = t.id)
       AND NOT EXISTS (SELECT FROM touched WHERE tbl = '{{table}}' AND touched.key = {{key}})
    RETURNING {{key}} AS key, to_jsonb(t) AS row
), noted AS (INSERT INTO merged SELECT '{{table}}', key, 'undone update' FROM disabled)
SELECT row FROM disabled
"""
# Otherwise a repeated merge would take the difference for a conflict.
_DISABLE_AGAIN = """
UPDATE later.{table} t SET {switch} = {off} FROM {table} o, diverged_row r
 WHERE o.id = t.id AND o.{switch} = {off}
   AND (r.table_name, r.key, r.operation) = ('{table}', {key}, 'undone update')
"""


def record(stage: Staged) -> None:
    """After a merge: fill `tombstone` with the journal's deletes of rows that stay absent."""
    stage.run(_DELETED_VERSIONS)
    for table in IDENTITIES:
        # Another history uses the same serial ids for other rows.
        if not any(column.sequence for column in schema.columns(stage.connection, table)):
            _run(stage, _DELETED_ROWS, table, "delete")


def apply(stage: Staged) -> list[str]:
    """Before a later merge: count those deletes as the database's own. Returns the conflicts."""
    stage.run(_VERSIONS_CREATED_AGAIN)
    stage.run(_VERSIONS_RESTORED)
    for table in IDENTITIES:
        _run(stage, _ROWS_CREATED_AGAIN, table, "insert")
    stage.run("UPDATE touched SET op = 'delete' WHERE op = 'tombstone'")
    return _disable_doubtful(stage)


def _disable_doubtful(stage: Staged) -> list[str]:
    """A snapshot may have hidden a delete, so only provably new credentials stay usable."""
    switches = {table: {"switch": name, "off": off} for table, name, off in SWITCHES}
    conflicts = []
    for table, created in _CREDENTIALS.items():
        stage.run(_DISABLE_AGAIN.format(table=table, key=stage.key(table), **switches[table]))
        rows = _run(stage, _DISABLE_DOUBTFUL, table, "insert", created=created, **switches[table])
        conflicts += [
            f"The {table.replace('_', ' ')} {name_of(row)} is disabled, because the history that"
            " was merged before may have deleted it."
            for (row,) in rows
        ]
    return conflicts


def _run(
    stage: Staged, statement: str, table: str, operation: str, **names: object
) -> list[tuple[Any, ...]]:
    names |= {"key": stage.key(table), "journaled_key": journaled_key(stage, table)}
    return stage.run(statement.format(table=table, kind=BY_NAME[table].kind, **names), operation)
