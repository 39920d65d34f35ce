"""Which collisions of an automatic merge need a person, and closing the buckets concerned.

A collision needs a person if the merge had to choose between two changes that clients made.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import Any

from psycopg.types.json import Jsonb

from buckets import conflicts, directory
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.version import CONFLICT
from objstore_site.recovery import revocations
from objstore_site.recovery.staging import Conflict, Staged
from storage_nodes.journal.registry import BY_NAME

# The settings of buckets and tenants. Other rows are housekeeping, or belong to the whole store.
_SETTINGS = (
    "bucket", "bucket_document", "inventory_report", "cdn_attachment", "temp_url_key", "tenant",
    "account_user", "access_key", "account_metadata", "iam_group", "iam_role", "iam_policy",
    "iam_oidc_provider", "iam_service_account", "event_target", "remote",
)  # fmt: skip
HOUSEKEEPING = {
    "revision", "created", "changed", "policy_changed", "needs_lease", "last_started", "last_rows",
    "is_objstore",
}  # fmt: skip
# Keys and members refer to these by id, so an equal row with another id does not replace them.
_WITH_DEPENDENTS = ("account_user", "iam_group")
# Recorded for the review. None of these holds a secret.
_REVIEWED = ("body", "policy", "inline_policies", "trust_policy", "versions")
_MAX_RECORDED = 100

_USER = """
SELECT tenant_id::text, is_root FROM later.account_user
 WHERE id = coalesce(%s::uuid, (SELECT user_id FROM later.access_key WHERE id = %s))
"""
_CONCERNED = f"""
SELECT b.id, b.name, t.id, t.name, d.body FROM bucket b JOIN tenant t ON t.id = b.tenant_id
  LEFT JOIN bucket_document d ON d.bucket_id = b.id AND d.kind = '{CONFLICT}'
 WHERE ARRAY[b.id, t.id] && %s::uuid[] AND {directory.IS_AT_HOME}
"""
_CLOSE = f"""
INSERT INTO bucket_document (bucket_id, kind, body, revision) VALUES (%s, '{CONFLICT}', %s, 0)
    ON CONFLICT (bucket_id, kind) DO UPDATE SET body = excluded.body, changed = now()
"""
_AUDIT = """
INSERT INTO audit (actor, action, subject, detail) VALUES ('recovery', 'bucket.conflict', %s, %s)
"""


def note(
    stage: Staged, table: str, row: dict[str, Any], text: str, columns: Collection[str] = ()
) -> None:
    """Record that the journal's `row` lost a collision, in these columns if they are known."""
    if table not in _SETTINGS or row.get("kind") in (CONFLICT, directory.ROLE):
        return
    ignored = HOUSEKEEPING | set(BY_NAME[table].ignore)
    owner = row["id"] if table in ("bucket", "tenant") else row.get("bucket_id")
    owner = owner or row.get("tenant_id")
    if table in ("access_key", "iam_service_account"):
        [(owner, is_root)] = stage.run(_USER, row.get("user_id"), row.get("key_id"))
        ignored |= {"secret"} if is_root else set()  # a start sets the configured secret
    elif table not in (*_WITH_DEPENDENTS, "bucket", "tenant"):
        ignored.add("id")
    if row.get("follows_default"):
        ignored.add("storage_policy")
    if owner and (set(columns) - ignored if columns else not _has(stage, table, row, ignored)):
        dropped = {name: row[name] for name in _REVIEWED if row.get(name)}
        stage.conflicts.append(Conflict(owner, text, dropped))


def close(
    connection: Connection, found: Sequence[Conflict], disputed_rights: Sequence[str] = ()
) -> list[str]:
    """Close the buckets concerned, once triggers are on again. Returns lines for the operator."""
    by_owner = defaultdict(list)
    for one in found:
        by_owner[one.owner].append(one)
    marks = []
    concerned = connection.execute(_CONCERNED, (list(by_owner),)).fetchall()
    for bucket_id, bucket, tenant_id, tenant, earlier in concerned:
        of_tenant = by_owner[str(tenant_id)]
        listed = [*of_tenant, *by_owner[str(bucket_id)]][:_MAX_RECORDED]
        mark = json.loads(earlier or '{"format": 1, "whole_tenant": false, "conflicts": []}')
        mark["whole_tenant"] |= bool(of_tenant)
        mark["conflicts"] += [one.text for one in listed]
        connection.execute(_CLOSE, (bucket_id, json.dumps(mark)))
        detail = [{"conflict": one.text, "dropped": one.dropped} for one in listed]
        connection.execute(_AUDIT, (bucket, Jsonb({"conflicts": detail})))
        marks.append((bucket, tenant, json.dumps(mark)))
    blocked = revocations.block(connection, list(disputed_rights))
    return [str(notice) for notice in conflicts.describe(marks, blocked)]


def _has(stage: Staged, table: str, row: dict[str, Any], ignored: set[str]) -> bool:
    """Whether both histories have a row with this content."""
    content = Jsonb({name: value for name, value in row.items() if name not in ignored})
    query = "SELECT 1 FROM {} o WHERE to_jsonb(o) - %s::text[] = %s LIMIT 1"
    sides = table, f"later.{table}"
    return all(stage.run(query.format(side), list(ignored), content) for side in sides)
