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

_CREDENTIALS = ("access_key", "api_token", "ssh_key", "auth_user")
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
_MAY_BE_REVOKED = f"""
{{key}} NOT IN (SELECT key FROM ({_ROW_EVENTS}) created WHERE xid > {_SHARED})
AND NOT EXISTS (SELECT FROM {{table}} o WHERE o.id = t.id)
AND NOT EXISTS (SELECT FROM touched WHERE tbl = '{{table}}' AND touched.key = {{key}})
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
    for table in IDENTITIES:
        _run(stage, _ROWS_CREATED_AGAIN, table, "insert")
    stage.run("UPDATE touched SET op = 'delete' WHERE op = 'tombstone'")
    return [text for table in _CREDENTIALS for text in _disable_doubtful(stage, table)]


def _disable_doubtful(stage: Staged, table: str) -> list[str]:
    """A snapshot may have hidden a delete, so only provably new credentials stay usable."""
    switch = next(((name, off) for one, name, off in SWITCHES if one == table), None)
    if switch is None:
        action, outcome = "DELETE FROM later.{table} t WHERE", "left out"
    else:
        name, off = switch
        action = f"UPDATE later.{{table}} t SET {name} = {off} WHERE {name} <> {off} AND"
        outcome = "disabled"
    rows = _run(stage, f"{action} {_MAY_BE_REVOKED} RETURNING to_jsonb(t)", table, "insert")
    return [
        f"The {table.replace('_', ' ')} {name_of(row)} is {outcome}, because the history that was"
        " merged before may have deleted it."
        for (row,) in rows
    ]


def _run(stage: Staged, statement: str, table: str, operation: str) -> list[tuple[Any, ...]]:
    keys = {"key": stage.key(table), "journaled_key": journaled_key(stage, table)}
    return stage.run(statement.format(table=table, kind=BY_NAME[table].kind, **keys), operation)
