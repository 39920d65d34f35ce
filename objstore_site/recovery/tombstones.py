"""Keeps a second merge from bringing back what the journal of the first one has deleted.

Two journals may share changes that this database missed. A version or identity that one of them
has since deleted never reaches the database, so the first merge has no deletion to remember.
"""

from __future__ import annotations

from objstore_site.recovery.divergence import journaled_key
from objstore_site.recovery.staging import Staged
from storage_nodes.journal import schema
from storage_nodes.journal.access_tables import IDENTITIES
from storage_nodes.journal.registry import BY_NAME

EVENTS = "event e, LATERAL (SELECT e.payload -> 'body' AS body) one"
# Beyond this transaction, the journal has changes that no merged journal can have seen.
SHARED = """least((SELECT xid FROM shared_until), (
    SELECT t.position FROM later.database_history t JOIN database_history USING (id)
     WHERE t.number > 0 ORDER BY t.number DESC LIMIT 1))"""
_ROW_EVENTS = f"""
SELECT jsonb_build_array({{journaled_key}}) AS key, e.xid FROM {EVENTS}
 WHERE e.kind = '{{kind}}' AND body ->> 'table' = '{{table}}' AND body ->> 'operation' = %s
"""
_DELETED_ROWS = f"""
INSERT INTO tombstone SELECT '{{table}}', key FROM ({_ROW_EVENTS}) deleted WHERE xid > {SHARED}
EXCEPT SELECT '{{table}}', {{key}} FROM {{table}} t
"""
_DELETED_VERSIONS = f"""
INSERT INTO tombstone SELECT 'version', jsonb_build_array(body -> 'id') FROM {EVENTS}
 WHERE e.kind = 'delete' AND e.xid > {SHARED}
   AND NOT EXISTS (SELECT FROM version WHERE id = (body ->> 'id')::uuid)
"""
_ROWS_CREATED_AGAIN = f"""
DELETE FROM touched WHERE op = 'tombstone' AND tbl = '{{table}}'
   AND key IN (SELECT key FROM ({_ROW_EVENTS}) created WHERE xid > {SHARED})
"""
# A replica has the same id wherever it arrives.
_VERSIONS_CREATED_AGAIN = f"""
DELETE FROM touched WHERE op = 'tombstone' AND tbl = 'version' AND key IN (
    SELECT jsonb_build_array(body -> 'id') FROM {EVENTS}
     WHERE e.kind IN ('put', 'complete', 'marker') AND e.xid > {SHARED})
"""
# An operator's recovery may have brought deleted versions back on purpose.
_VERSIONS_RESTORED = """
DELETE FROM touched WHERE op = 'tombstone' AND tbl = 'version' AND EXISTS (
    SELECT FROM later.database_history t WHERE number > 0 AND cause IN ('restore', 'reconcile')
       AND NOT EXISTS (SELECT FROM database_history o WHERE (o.id, o.cause) = (t.id, t.cause)))
"""


def record(stage: Staged) -> None:
    """After a merge: fill `tombstone` with the journal's deletes of rows that stay absent."""
    stage.run(_DELETED_VERSIONS)
    for table in IDENTITIES:
        # Another history uses the same serial ids for other rows.
        if not any(column.sequence for column in schema.columns(stage.connection, table)):
            stage.run(for_table(stage, _DELETED_ROWS, table), "delete")


def apply(stage: Staged) -> None:
    """Before a later merge: count those deletes as the database's own."""
    stage.run(_VERSIONS_CREATED_AGAIN)
    stage.run(_VERSIONS_RESTORED)
    for table in IDENTITIES:
        stage.run(for_table(stage, _ROWS_CREATED_AGAIN, table), "insert")
    stage.run("UPDATE touched SET op = 'delete' WHERE op = 'tombstone'")


def for_table(stage: Staged, statement: str, table: str, **names: object) -> str:
    """Fill in the table, the kind of its events, and its key in a row and in an event."""
    names |= {"key": stage.key(table), "journaled_key": journaled_key(stage, table)}
    return statement.format(table=table, kind=BY_NAME[table].kind, **names)
