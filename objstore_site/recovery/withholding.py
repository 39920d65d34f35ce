"""Keeps the grants that `doubtful_access` finds out of force until an operator has seen them."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from buckets import directory
from objstore_core.base.errors import BadFormat
from objstore_core.base.version import CONFLICT
from objstore_core.django_helpers.sealed_columns import columns_of_table
from objstore_site.recovery import doubtful_access, revocations
from objstore_site.recovery.staging import Conflict, Staged, describe, name_of
from objstore_site.recovery.tombstones import for_table
from storage_nodes.journal.access_tables import SWITCHES
from storage_nodes.journal.registry import BY_NAME

# The root user has every right anyway, and a retained bucket has lost its grants already.
_EXEMPT = {
    "account_user": "t.is_root",
    "bucket": "t.id IN (TABLE retained)",
    "bucket_document": f"t.kind IN ('{CONFLICT}', '{directory.ROLE}')"
    " OR t.bucket_id IN (TABLE retained)",
}
# What is disabled for a doubtful row: a table, and the row's column with an id in it.
_DISABLED = {
    "access_key": ("access_key", "id"),
    "api_token": ("api_token", "id"),
    "auth_user": ("auth_user", "id"),
    "console_account": ("auth_user", "login_id"),
    "iam_service_account": ("access_key", "key_id"),
    "identity_mapping": ("identity_source", "source_id"),
    "identity_source": ("identity_source", "id"),
    "kms_key": ("kms_key", "id"),
    "ssh_key": ("ssh_key", "id"),
}
# These have no switch, and deny nothing.
_REMOVED = (
    "auth_user_groups", "auth_user_user_permissions", "auth_group_permissions", "temp_url_key",
)  # fmt: skip
# The other rows may hold a denial or data, so they stay. These identities are denied everything.
_BLOCKED = {
    **dict.fromkeys(("account_user", "iam_group", "iam_role", "iam_policy"), "SELECT t.id"),
    "iam_membership": "SELECT t.user_id",
    "iam_oidc_provider": "SELECT id FROM iam_role"
    " WHERE tenant_id = t.tenant_id AND strpos(trust_policy, 'Federated') > 0",
}
# And these buckets, or the buckets of these tenants, are closed.
_CLOSED = dict.fromkeys(_BLOCKED, "SELECT t.tenant_id") | {
    "iam_membership": "SELECT tenant_id FROM account_user WHERE id = t.user_id",
    "bucket": "SELECT t.id",
    "bucket_document": "SELECT t.bucket_id",
    "inventory_report": "SELECT t.bucket_id",
    "remote": "SELECT bucket_id FROM replication_link WHERE remote_id = t.id",
    "event_target": "SELECT bucket_id FROM bucket_document"
    " WHERE kind = 'notification' AND strpos(body, ':' || t.name) > 0",
}
_NONE = "SELECT 0 WHERE false"
_SWITCHES = {table: {"switch": name, "off": off} for table, name, off in SWITCHES}
_REASON = "because one of the merged histories may have revoked"

_ROWS = """
SELECT to_jsonb(t), ARRAY({closed})::text[], ARRAY({blocked})::text[] FROM {table} t
 WHERE {key} IN (SELECT key FROM doubtful WHERE tbl = '{table}') AND NOT ({exempt}) ORDER BY {key}
"""
_OBJECTS = """
SELECT b.id::text, b.name, count(*), min(v.key) FROM version v JOIN bucket b ON b.id = v.bucket_id
 WHERE v.id IN (SELECT (key ->> 0)::uuid FROM doubtful WHERE tbl = 'version')
 GROUP BY 1, 2 ORDER BY 2
"""
_WITH_OTHER_SECRET = """
SELECT to_jsonb(t), t.secret, o.secret FROM later.{table} t JOIN {table} o USING (id)
 WHERE id = %s AND t.secret <> o.secret AND to_jsonb(t) - %s::text[] = to_jsonb(o) - %s::text[]
"""
# As an undone update, it stays disabled if the same journal is merged again.
_DISABLE = """
WITH disabled AS (
    UPDATE {table} t SET {switch} = {off} WHERE id = %s AND {switch} <> {off}
    RETURNING {key} AS key, to_jsonb(t) AS row
), noted AS (INSERT INTO merged SELECT '{table}', key, 'undone update' FROM disabled)
SELECT row FROM disabled
"""
# Otherwise a repeated merge would take the difference for a conflict.
_DISABLE_AGAIN = """
UPDATE later.{table} t SET {switch} = {off} FROM {table} o, diverged_row r
 WHERE o.id = t.id AND o.{switch} = {off}
   AND (r.table_name, r.key, r.operation) = ('{table}', {key}, 'undone update')
"""


def prepare(stage: Staged) -> None:
    """Before a merge that follows another."""
    for table in {table for table, _ in _DISABLED.values()}:
        stage.run(for_table(stage, _DISABLE_AGAIN, table, **_SWITCHES[table]))
    doubtful_access.prepare(stage)


def apply(stage: Staged) -> list[str]:
    """After that merge: disable, remove, or mark for `closing`. Returns the conflicts."""
    doubtful_access.find(stage)
    texts = []
    for (table,) in stage.run("SELECT DISTINCT tbl FROM doubtful ORDER BY 1"):
        texts += _objects(stage) if table == "version" else _rows(stage, table)
    return texts


def _rows(stage: Staged, table: str) -> list[str]:
    parts = {"closed": _CLOSED.get(table, _NONE), "blocked": _BLOCKED.get(table, _NONE)}
    query = for_table(stage, _ROWS, table, exempt=_EXEMPT.get(table, "false"), **parts)
    texts = []
    for row, closed, blocked in stage.run(query):
        if _is_only_sealed_again(stage, table, row):
            continue
        if table in _DISABLED:
            texts += _disable(stage, table, row)
        elif table in _REMOVED:
            texts.append(f"The {describe(stage, table, row)} is removed, {_REASON} it.")
            stage.run(f"DELETE FROM {table} WHERE id = %s", row["id"])
        else:
            texts.append(f"The {describe(stage, table, row)} needs a review, {_REASON} it.")
            stage.doubts += [Conflict(owner, texts[-1]) for owner in closed]
            stage.doubtful_rights += blocked
    return texts


def _is_only_sealed_again(stage: Staged, table: str, row: dict[str, Any]) -> bool:
    """A start or a rotation of the master key changes a stored secret, but revokes nothing."""
    sealed = next((one for one in columns_of_table(table) if one.column == "secret"), None)
    if sealed is None:
        return False
    ignored = ["secret", *doubtful_access.HARMLESS, *BY_NAME[table].ignore]
    query = _WITH_OTHER_SECRET.format(table=table)
    for theirs, one, other in stage.run(query, row["id"], ignored, ignored):
        if table == "access_key":
            return not revocations.has_other_secret(stage, theirs)
        with suppress(BadFormat):
            name = row[sealed.named_by]
            return sealed.open(one, name) == sealed.open(other, name)
    return False


def _objects(stage: Staged) -> list[str]:
    texts = []
    for bucket_id, bucket, count, key in stage.run(_OBJECTS):
        name = json.dumps(f"{bucket}/{key}", ensure_ascii=False)
        others = f" and {count - 1} more" if count > 1 else ""
        texts.append(f"The ACL and tags of {name}{others} need a review, {_REASON} them.")
        stage.doubts.append(Conflict(bucket_id, texts[-1]))
    return texts


def _disable(stage: Staged, table: str, row: dict[str, Any]) -> list[str]:
    target, column = _DISABLED[table]
    found = stage.run(for_table(stage, _DISABLE, target, **_SWITCHES[target]), row[column])
    return [
        f"The {target.replace('_', ' ')} {name_of(one)} is disabled, {_REASON} it or its rights."
        for (one,) in found
    ]
