"""What a restore to an earlier time keeps of the present: access as it is now, and all locks.

It also takes over the newer drives, segments and remote copies, so that the restored database
knows every file of the future that it gives up, and collects them in the ordinary way.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

from objstore_core.base.conflict_rules import statements_of
from objstore_features.backup.reconcile import MAX_LISTED
from objstore_site.recovery import cells, divergence, kept_replication, kms_keys, locations
from objstore_site.recovery.staging import Staged, name_of
from storage_nodes.journal import access_tables
from storage_nodes.journal.access_tables import DOCUMENTS

_LOST = """
SELECT b.name, count(*), sum(t.size)::bigint
  FROM later.version t JOIN later.bucket b ON b.id = t.bucket_id
 WHERE NOT t.is_marker AND NOT EXISTS (SELECT FROM version v WHERE v.id = t.id)
 GROUP BY 1 ORDER BY 1
"""
_IS_NEW_BUCKET = "t.id IN (SELECT bucket_id FROM incoming) AND t.id NOT IN (SELECT id FROM bucket)"
_ADDED_BUCKETS = "SELECT (key ->> 0)::uuid FROM merged WHERE tbl = 'bucket' AND op = 'insert'"
_ENABLE_LOCK = """
UPDATE bucket o SET object_lock = true, versioning = t.versioning FROM later.bucket t
 WHERE o.id = t.id AND t.object_lock AND NOT o.object_lock
"""
# Whether the journal has every change since the database's own time.
_REACHES_BACK = "SELECT EXISTS (SELECT FROM journal_state WHERE lineage = %s AND number >= %s)"
# A version that was deleted since has the last ACL that the journal gave it. If the journal does
# not reach back, only the owners keep their grants.
_ACLS = """
WITH known AS (
    SELECT id, acl FROM later.version
    UNION ALL
    (SELECT DISTINCT ON (1) (payload #>> '{body,id}')::uuid, payload #>> '{body,set,acl}' FROM event
      WHERE kind = 'amend' AND payload #> '{body,set}' ? 'acl'
        AND NOT EXISTS (SELECT FROM later.version WHERE id = (payload #>> '{body,id}')::uuid)
      ORDER BY 1, seq DESC)
), latest AS (
    SELECT id, acl, 'acl' AS op FROM known
    UNION ALL
    SELECT id, NULL, 'private' FROM version v
     WHERE NOT %s AND acl NOT IN ('private', 'bucket-owner-read', 'bucket-owner-full-control')
       AND NOT EXISTS (SELECT FROM known WHERE known.id = v.id)
), changed AS (
    UPDATE version v SET acl = latest.acl FROM latest
     WHERE v.id = latest.id AND v.acl IS DISTINCT FROM latest.acl RETURNING v.*, op
)
INSERT INTO merged
SELECT 'version', jsonb_build_array(id), op,
       jsonb_build_object('bucket_id', bucket_id, 'key', key, 'is_null', is_null,
                          'columns', ARRAY['acl'])
  FROM changed
"""
# A bucket's documents are deleted in its own transaction, each with its last content.
_DELETED_BUCKETS = """
CREATE TEMP TABLE deleted_bucket ON COMMIT DROP AS
SELECT DISTINCT ON (b.id) b.id, e.xid FROM bucket b JOIN event e
    ON e.payload @> jsonb_build_object('body', jsonb_build_object(
           'table', 'bucket', 'operation', 'delete', 'row', jsonb_build_object('id', b.id)))
   AND e.payload #>> '{body,row,id}' = b.id::text
 WHERE b.id NOT IN (SELECT id FROM later.bucket) ORDER BY b.id, e.id DESC;
INSERT INTO later.bucket_document
SELECT document.* FROM event e JOIN deleted_bucket b USING (xid),
       jsonb_populate_record(NULL::later.bucket_document, e.payload #> '{body,row}') document
 WHERE e.payload #>> '{body,table}' = 'bucket_document'
   AND e.payload #>> '{body,operation}' = 'delete' AND document.bucket_id = b.id
"""
_EDITED_RULES = """
INSERT INTO edited_rules
SELECT (content ->> 'bucket_id')::uuid FROM merged WHERE tbl = 'replication_link' AND op = 'delete'
UNION
SELECT bucket_id FROM bucket_document o JOIN later.bucket_document t USING (bucket_id, kind)
 WHERE kind = 'replication' AND o.body <> t.body
UNION
SELECT bucket_id FROM dormant_at_target WHERE dormant ? 'replication'
"""
_IS_KNOWN = "t.bucket_id IN (SELECT id FROM later.bucket UNION SELECT id FROM deleted_bucket)"
_GRANTS = """
SELECT t.id, b.name, t.kind, t.body FROM bucket_document t JOIN bucket b ON b.id = t.bucket_id
 WHERE t.kind IN ('acl', 'container_acl', 'policy') AND {where}
"""
_CHANGES = """
SELECT tbl, op, key ->> 0, content, b.name, count(*) OVER ()
  FROM merged LEFT JOIN bucket b ON b.id = (content ->> 'bucket_id')::uuid
 WHERE tbl = ANY (%s) AND key ->> 0 NOT IN (
    SELECT id::text FROM shared_version UNION SELECT id::text FROM shared_bucket
    UNION SELECT id::text FROM converted)
   AND (content ->> 'bucket_id' IN (SELECT id::text FROM shared_bucket)) IS NOT TRUE
   AND NOT (tbl = 'bucket_document' AND op = 'delete' AND EXISTS (  -- it was set again
    SELECT FROM bucket_document d WHERE d.bucket_id = b.id AND d.kind = content ->> 'kind'))
 ORDER BY tbl, key LIMIT %s
"""
_STATES = {"insert": "stays", "update": "stays as it is now", "delete": "stays deleted"}
_OF_VERSIONS = {
    "insert": "is locked, and stays",
    "update": "keeps its lock",
    "acl": "keeps its ACL",
    "private": "is back without the grants of its ACL",
}


@dataclass
class Protected:
    """The fields are an interface: `backup restore --json` prints them."""

    # The first `MAX_LISTED`, one sentence each.
    kept: list[str] = field(default_factory=list)
    kept_count: int = 0
    # The versions that were written after the target, with bucket, versions and size_bytes.
    lost: list[dict[str, Any]] = field(default_factory=list)


def keep(stage: Staged, *, keeps_access: bool) -> Protected:
    """Without `keeps_access`, credentials and permissions go back. Locks never do."""
    kms_keys.combine(stage)
    routes = kept_replication.prepare_restore(stage)
    is_cell = cells.is_cell(stage)
    stage.run_file("versions_prepare.sql")
    stage.run_file("versions_protect.sql")
    if is_cell:
        cells.choose_versions(stage)
    stage.run_file("versions_apply.sql")
    remarks = cells.keep_buckets(stage) if is_cell else []
    remarks += _keep_buckets(stage) + _keep_tenants(stage, keeps_access or is_cell)
    if keeps_access or is_cell:
        _keep_identities(stage)
    stage.run(_DELETED_BUCKETS)
    _keep_audit_trails(stage)
    if keeps_access:
        remarks += _keep_access(stage)
    if is_cell:
        remarks = cells.keep_the_rest(stage) + remarks
    remarks += kept_replication.keep(stage, _ADDED_BUCKETS, routes)
    _keep_storage(stage)
    stage.take("audit")
    listed = [
        *access_tables.IDENTITIES,
        "tenant",
        "kms_key",
        "bucket",
        "bucket_document",
        "remote",
        "event_target",
        "version",
    ]
    changes = stage.run(_CHANGES, listed, MAX_LISTED)
    divergence.record_undone(stage)
    return Protected(
        kept=remarks + [_sentence(*row[:-1]) for row in changes],
        kept_count=len(remarks) + (changes[0][-1] if changes else 0),
        lost=[
            {"bucket": bucket, "versions": count, "size_bytes": size}
            for bucket, count, size in stage.run(_LOST)
        ],
    )


def _keep_buckets(stage: Staged) -> list[str]:
    """Those that locked versions are in, and Object Lock wherever it was enabled since."""
    is_wanted = "o.id IN (SELECT bucket_id FROM incoming) AND o.id NOT IN (SELECT id FROM bucket)"
    remarks = stage.make_way("bucket", "bucket", "later.bucket", is_wanted)
    stage.take("bucket", _IS_NEW_BUCKET)
    stage.require_placed("bucket", _IS_NEW_BUCKET)
    stage.run(_ENABLE_LOCK)
    _follow_documents(
        stage, "t.kind = 'object_lock' AND t.bucket_id IN (SELECT id FROM later.bucket)"
    )
    stage.take("bucket_document", f"t.bucket_id IN ({_ADDED_BUCKETS})")
    return remarks


def _keep_tenants(stage: Staged, keeps_access: bool) -> list[str]:
    """A deleted tenant comes back for its buckets, but suspended and without credentials."""
    has_bucket = "t.id IN (SELECT tenant_id FROM bucket)"
    if keeps_access:
        stage.drop("tenant", f"NOT {has_bucket}")
        wanted = "true"
    else:
        wanted = f"{has_bucket} AND t.id NOT IN (SELECT id FROM tenant)"
    is_deleted = "t.id NOT IN (SELECT id FROM later.tenant)"
    is_replaced = f"{is_deleted} AND ({wanted.replace('t.id', 'o.id')})"
    remarks = stage.make_way("tenant", "tenant", "later.tenant", is_replaced)
    stage.take("tenant", wanted)
    stage.require_placed("tenant", wanted)
    if keeps_access:
        back = stage.run(f"UPDATE tenant t SET suspended = true WHERE {is_deleted} RETURNING name")
        remarks += [f"The deleted tenant {name} is back, but suspended." for (name,) in back]
    else:
        added = "SELECT (key ->> 0)::uuid FROM merged WHERE tbl = 'tenant' AND op = 'insert'"
        stage.take("account_user", f"t.is_root AND t.tenant_id IN ({added})")
    # A key's versions only grow, and the versions that were kept may need the newest.
    is_owned = "t.tenant_id IS NULL OR t.tenant_id IN (SELECT id FROM tenant)"
    stage.drop("kms_key", f"NOT ({is_owned})")
    remarks += kms_keys.make_way(stage)
    stage.take(
        "kms_key", is_owned, keep=("rewrapped_version", *(() if keeps_access else ("enabled",)))
    )
    stage.require_placed("kms_key", is_owned)
    return remarks


def _keep_audit_trails(stage: Staged) -> None:
    """They never go back, and neither does the setting."""
    _follow_documents(stage, f"t.kind = 'audit' AND {_IS_KNOWN}")
    stage.drop("audit_record")
    for table in ("audit_trail", "audit_chain", "audit_record"):
        stage.take(table)


def _keep_identities(stage: Staged) -> None:
    for table in access_tables.IDENTITIES:
        is_needed = "t.is_root AND t.tenant_id IN (SELECT id FROM tenant)"
        stage.drop(table, f"NOT ({is_needed})" if table == "account_user" else "true")
        stage.take(table)


def _keep_access(stage: Staged) -> list[str]:
    journal = stage.journal
    [(reaches_back,)] = stage.run(_REACHES_BACK, journal.lineage, journal.snapshot.name.number)
    stage.run(_ACLS, reaches_back)
    stage.run(
        "UPDATE bucket o SET legacy_acls = t.legacy_acls FROM later.bucket t WHERE o.id = t.id"
    )
    _follow_documents(stage, f"t.kind IN {DOCUMENTS} AND {_IS_KNOWN}")
    _keep_recipients_removed(stage)
    return revoke_grants(stage, f"NOT {_IS_KNOWN}")


def _keep_recipients_removed(stage: Staged) -> None:
    """A remote, replication rule or event target that was removed gets no data again.

    A bucket that had rules keeps its present ones, since an edit may have removed or narrowed one.
    """
    for table in ("remote", "event_target"):
        stage.drop(table)
        stage.take(table, "t.tenant_id IS NULL OR t.tenant_id IN (SELECT id FROM tenant)")
    stage.drop("replication_link")
    stage.run(_EDITED_RULES)
    is_affected = "t.bucket_id IN (TABLE edited_rules)"
    _follow_documents(stage, f"t.kind = 'replication' AND {is_affected}")
    stage.take(
        "replication_link", f"{is_affected} AND t.id NOT IN (SELECT id FROM replication_link)"
    )


def _follow_documents(stage: Staged, where: str) -> None:
    stage.drop("bucket_document", where)
    stage.take("bucket_document", f"{where} AND t.bucket_id IN (SELECT id FROM bucket)")


def revoke_grants(stage: Staged, where: str) -> list[str]:
    """For the documents `t` of deleted buckets that come back, whose last grants are unknown."""
    return [_revoke(stage, *row) for row in stage.run(_GRANTS.format(where=where))]


def _revoke(stage: Staged, document: int, bucket: str, kind: str, body: str) -> str:
    policy = json.loads(body) if kind == "policy" else {}
    if denials := [one for one in statements_of(policy) if one.get("Effect") == "Deny"]:
        body = json.dumps(policy | {"Statement": denials})
        stage.run("UPDATE bucket_document SET body = %s WHERE id = %s", body, document)
    else:
        stage.run("DELETE FROM bucket_document WHERE id = %s", document)
    return f"The deleted bucket {bucket} is back without the grants of its {kind}."


def _keep_storage(stage: Staged) -> None:
    for table in ("zone", "node", "drive"):
        stage.take(table)
        stage.require_placed(table)
    stage.take("kept_shard")
    stage.take("minio_volume")
    stage.run("UPDATE minio_volume SET position = NULL")
    stage.take("minio_release", "t.holder IN (SELECT id FROM converted)")
    locations.take_segments(stage, "t.id IN (SELECT id FROM segment)")
    locations.take_remote_copies(stage, "t.id IN (SELECT id FROM remote_copy)")
    stage.take(
        "storage_class",
        "t.name IN (SELECT tier_id FROM remote_copy UNION SELECT storage_class FROM incoming)"
        " AND t.name NOT IN (SELECT name FROM storage_class)",
    )


def _sentence(table: str, operation: str, key: str, row: Any, bucket: str | None) -> str:
    if table == "version":
        if row is None:
            return f"The version {key.replace('-', '')} stays replaced by a locked one."
        name = json.dumps(f"{bucket}/{row['key']}", ensure_ascii=False)
        version_id = "null" if row["is_null"] else key.replace("-", "")
        return f"{name} (version {version_id}) {_OF_VERSIONS[operation]}."
    if table == "bucket_document":
        return f"The {row['kind']} of the bucket {bucket} {_STATES[operation]}."
    return f"The {table.replace('_', ' ')} {name_of(row)} {_STATES[operation]}."
