"""What a merge renames so that the objects and identities of both histories stay."""

from __future__ import annotations

import json

from objstore_core.tenants.policy import recovered_keys
from objstore_site.recovery.staging import Conflict, Staged

_RECOVERED = "left(t.{column}, 44) || '-recovered-' || right(t.id::text, 8)"
_IN_TENANT = "o.tenant_id = t.tenant_id AND lower(o.name) = lower(t.name)"
# For unique columns that can be edited: the column, a clash, the loser's value, and its tenant.
_UNIQUE = {
    "account_user": ("name", _IN_TENANT, _RECOVERED, "t.tenant_id"),
    "iam_group": ("name", _IN_TENANT, _RECOVERED, "t.tenant_id"),
    "tenant": ("email", "o.email = t.email", "NULL", "t.id"),
    "auth_user": ("username", "o.username = t.username", _RECOVERED, "NULL"),
    "auth_group": ("name", "o.name = t.name", _RECOVERED, "NULL"),
}
# The row `o` got its value here, and one of the two rows is older than the divergence.
_GIVE_WAY = """
UPDATE later.{table} t SET {column} = {value} FROM {table} o
 WHERE {clash} AND o.id <> t.id
   AND (t.id IN (SELECT id FROM {table}) OR o.id IN (SELECT id FROM later.{table}))
   AND jsonb_build_array(o.id) IN (SELECT key FROM touched WHERE tbl = '{table}')
   AND NOT {own_is_unchanged}
RETURNING {owner}::text, o.{column}, t.{column}, {theirs_was_unchanged}, t.id
"""
_HAD_VALUE = """EXISTS (SELECT FROM base WHERE tbl = '{table}' AND key = jsonb_build_array({row}.id)
    AND digests -> '{column}' = column_digest('{column}', to_jsonb(o.{column})))"""
_REBASE = """
UPDATE base SET digests = digests || jsonb_build_object(
    '{column}', column_digest('{column}', coalesce(to_jsonb(t.{column}), 'null')))
  FROM later.{table} t WHERE t.id = %s AND tbl = '{table}' AND key = jsonb_build_array(t.id)
"""
_SNAPSHOT_END = """
SELECT set_config('objstore.snapshot_end', pg_snapshot_xmax(%s::pg_snapshot)::text, true)
"""


def objects(stage: Staged) -> list[str]:
    """Keep the journal's body of each key that both overwrote. Returns the conflicts."""
    stage.run(_SNAPSHOT_END, stage.journal.about["visible"])
    stage.run_file("versions_contested.sql")
    found = []
    for version, bucket_id, bucket, key, versioning in stage.run("TABLE written_twice"):
        if versioning:
            stage.run("UPDATE later.version SET is_null = false WHERE id = %s", version)
            kept = f"its version {version.hex}"
        else:
            new = recovered_keys.name(key, version)
            stage.run("UPDATE later.version SET key = %s WHERE id = %s", new, version)
            kept = _quoted(bucket, new)
        text = f"Both histories wrote {_quoted(bucket, key)}; the other's object is now {kept}."
        found.append(Conflict(str(bucket_id), text))
    for bucket_id, bucket, key, column, value in stage.run("TABLE amended_twice"):
        text = f"Both histories changed the {column} of {_quoted(bucket, key)};"
        text += " this database's change stays."
        found.append(Conflict(str(bucket_id), text, {column: value}))
    stage.conflicts += found
    return [one.text for one in found]


def names(stage: Staged, table: str) -> list[str]:
    """Settle renames to a name that the other history has taken. Returns the conflicts."""
    if table not in _UNIQUE:
        return []
    column, clash, value, owner = _UNIQUE[table]
    where = {"table": table, "column": column}
    statement = _GIVE_WAY.format(
        clash=clash,
        value=value.format(**where),
        owner=owner,
        own_is_unchanged=_HAD_VALUE.format(row="o", **where),
        theirs_was_unchanged=_HAD_VALUE.format(row="t", **where),
        **where,
    )
    texts = []
    for tenant_id, old, new, was_unchanged, row_id in stage.run(statement):
        if was_unchanged:
            # This database alone passed the name on, so the placeholder is no change of the other.
            stage.run(_REBASE.format(**where), row_id)
            continue
        kind = table.replace("_", " ")
        texts.append(f"Two {kind}s got the {column} {old}; one now has {new or 'none'}.")
        if tenant_id:
            stage.conflicts.append(Conflict(tenant_id, texts[-1]))
    return texts


def _quoted(bucket: str, key: str) -> str:
    return json.dumps(f"{bucket}/{key}", ensure_ascii=False)
