"""Keeps a second merge from bringing back what the journal of the first one has deleted.

Two journals may share changes that this database missed. A row that one of them has since deleted
never reaches the database, so the first merge has no deletion of its own to remember.
"""

from __future__ import annotations

from objstore_site.recovery.divergence import LOCATIONS, journaled_key
from objstore_site.recovery.staging import Staged
from storage_nodes.journal import schema
from storage_nodes.journal.registry import BY_NAME

_CREDENTIALS = ("access_key", "api_token", "ssh_key", "auth_user")
_EVENTS = "event e, LATERAL (SELECT e.payload -> 'body' AS body) one"
_TABLES_WITH_DELETES = f"""
SELECT DISTINCT body ->> 'table' FROM {_EVENTS} WHERE body ->> 'operation' = 'delete'
"""
_DELETED_ROWS = f"""
INSERT INTO tombstone
SELECT '{{table}}', jsonb_build_array({{journaled_key}}) FROM {_EVENTS}, shared_until shared
 WHERE body ->> 'table' = '{{table}}' AND body ->> 'operation' = 'delete' AND e.xid > shared.xid
EXCEPT SELECT '{{table}}', {{key}} FROM {{table}} t
"""
_DELETED_VERSIONS = f"""
INSERT INTO tombstone
SELECT 'version', jsonb_build_array(body -> 'id') FROM {_EVENTS}, shared_until shared
 WHERE e.kind = 'delete' AND e.xid > shared.xid
   AND NOT EXISTS (SELECT FROM version WHERE id = (body ->> 'id')::uuid)
"""
_ALREADY_REVOKED = f"""
WITH created AS (
    SELECT jsonb_build_array({{journaled_key}}) AS key, max(e.xid) AS xid FROM {_EVENTS}
     WHERE body ->> 'table' = '{{table}}' AND body ->> 'operation' = 'insert' GROUP BY 1)
INSERT INTO touched (tbl, key, op)
SELECT '{{table}}', {{key}}, 'delete'
  FROM later.{{table}} t LEFT JOIN created ON created.key = {{key}}, shared_until shared
 WHERE coalesce(created.xid, current_setting('objstore.snapshot_end')::bigint - 1) <= shared.xid
   AND NOT EXISTS (SELECT FROM {{table}} o WHERE o.id = t.id)
"""


def record(stage: Staged) -> None:
    """After a merge: fill `tombstone` with the journal's deletes of rows that stay absent."""
    stage.run(_DELETED_VERSIONS)
    for (table,) in stage.run(_TABLES_WITH_DELETES):
        if table not in BY_NAME or table in LOCATIONS:
            continue
        # Another history uses the same serial ids for other rows.
        if not any(column.sequence for column in schema.columns(stage.connection, table)):
            _run(stage, _DELETED_ROWS, table)


def infer_for_credentials(stage: Staged) -> None:
    """A credential is revoked if an earlier merge covered its creation, and did not bring it.

    That journal's snapshot may hide the delete. Objects need the delete itself as evidence.
    """
    for table in _CREDENTIALS:
        _run(stage, _ALREADY_REVOKED, table)


def _run(stage: Staged, statement: str, table: str) -> None:
    keys = {"key": stage.key(table), "journaled_key": journaled_key(stage, table)}
    stage.run(statement.format(table=table, **keys))
