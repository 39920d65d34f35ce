"""Keeps a revocation in force when the change that made it loses a collision."""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Any

from psycopg.types.json import Jsonb

from buckets.conflicts import BLOCKING_POLICY
from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import BadFormat
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.models import AccessKey
from objstore_site.recovery.staging import Staged

_EXPIRING = ("access_key", "api_token", "ssh_key")
_HOLDERS = {"account_user": "user", "iam_group": "group", "iam_role": "role"}
_RIGHTS = (
    "policy",
    "inline_policies",
    "attached_policies",
    "trust_policy",
    "versions",
    "default_version",
)
_DENY_ALL = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}],
}

_EXPIRE = """
UPDATE {table} SET expires_at = %s::timestamptz
 WHERE id = %s AND coalesce(expires_at, 'infinity') > %s::timestamptz RETURNING id
"""
# Each start sets the secret of the first tenant's root key, but not of a service account.
_SECRET = """
SELECT k.secret FROM access_key k JOIN account_user u ON u.id = k.user_id
  JOIN tenant t ON t.id = u.tenant_id
 WHERE k.id = %s
   AND (NOT (u.is_root AND t.name = %s) OR k.id IN (SELECT key_id FROM iam_service_account))
"""
_DISABLE = "UPDATE access_key SET enabled = false WHERE id = %s AND enabled RETURNING id"
# Other cells get their identities from the directory.
_BLOCK = """
UPDATE {table} h SET inline_policies = inline_policies || %(policy)s
 WHERE NOT to_jsonb(h) @> '{{"is_root": true}}'
   AND NOT EXISTS (SELECT FROM namespace WHERE cell <> directory)
   AND (id = ANY (%(ids)s::uuid[]) OR EXISTS (
        SELECT FROM iam_policy p, jsonb_array_elements_text(to_jsonb(h.attached_policies)) arn
         WHERE p.id = ANY (%(ids)s::uuid[]) AND p.tenant_id = h.tenant_id
           AND lower(p.name) = lower(split_part(arn, '/', -1))))
RETURNING (SELECT name FROM tenant WHERE id = h.tenant_id), name
"""


def keep(stage: Staged, table: str, loser: dict[str, Any], columns: Collection[str]) -> list[str]:
    """For a merged row. `columns` are those that `loser` lost, if known. Returns what was done."""
    lost = {name: loser[name] for name in columns or loser}
    texts = []
    until = lost.get("expires_at") if table in _EXPIRING else None
    if until and stage.run(_EXPIRE.format(table=table), until, loser["id"], until):
        texts.append(
            f"The {table.replace('_', ' ')} {loser['id']} gets the earlier expiry, {until}."
        )
    if table == "access_key" and "secret" in lost and has_other_secret(stage, loser):
        texts += _disable(stage, loser["id"], "secret")
    elif table == "iam_service_account" and _has_other_rights(stage, table, loser, lost):
        texts += _disable(stage, loser["key_id"], "policy")
    elif table in (*_HOLDERS, "iam_policy") and _has_other_rights(stage, table, loser, lost):
        stage.disputed_rights.append(loser["id"])
    return texts


def block(connection: Connection, disputed: list[str]) -> list[tuple[str, str, str]]:
    """Deny everything to the holders of these rights. Returns the tenant, kind and name of each."""
    values = {"ids": disputed, "policy": Jsonb({BLOCKING_POLICY: json.dumps(_DENY_ALL)})}
    return [
        (tenant, kind, name)
        for table, kind in _HOLDERS.items()
        if disputed
        for tenant, name in connection.execute(_BLOCK.format(table=table), values)
    ]


def _disable(stage: Staged, key_id: str, what: str) -> list[str]:
    text = f"The access key {key_id} is disabled, because the histories disagree about its {what}."
    return [text] if stage.run(_DISABLE, key_id) else []


def _has_other_rights(
    stage: Staged, table: str, loser: dict[str, Any], lost: dict[str, Any]
) -> bool:
    key = "id" if "id" in loser else "key_id"
    rows = stage.run(f"SELECT to_jsonb(o) FROM {table} o WHERE {key} = %s", loser[key])
    return any(own[name] != lost[name] for (own,) in rows for name in lost.keys() & _RIGHTS)


def has_other_secret(stage: Staged, loser: dict[str, Any]) -> bool:
    """Compares plaintexts, because a rotation of the master key changes every stored secret."""
    column, key_id = sealed_column(AccessKey, "secret"), loser["id"]
    theirs = bytes.fromhex(loser["secret"].removeprefix("\\x"))
    try:
        return any(
            own != theirs and column.open(own, key_id) != column.open(theirs, key_id)
            for (own,) in stage.run(_SECRET, key_id, config().cluster.tenant)
        )
    except BadFormat:
        return True
