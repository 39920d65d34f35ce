"""Finds the grants that one of two merged journals has, and that the other may have revoked.

Both may share a grant that this database missed. Whichever has since taken it back then looks as
if it had never had it, and a snapshot may hide the event that would tell. So a grant on which they
differ is doubtful, unless it is provably one journal's own. `withholding` acts on the result.
"""

from __future__ import annotations

from objstore_site.recovery import closing
from objstore_site.recovery.staging import Staged
from objstore_site.recovery.tombstones import EVENTS, SHARED, for_table
from storage_nodes.journal.registry import BY_NAME

_BUCKET_CREATED = "(SELECT created FROM bucket WHERE id = t.bucket_id)"
_LOGIN_CREATED = "(SELECT date_joined FROM auth_user WHERE id = t.{})"
# The tables whose rows grant something by existing, and SQL for a time before each one's creation.
_CREATED = {
    "access_key": "t.created",
    "api_token": "t.created",
    "ssh_key": "t.created",
    "auth_user": "t.date_joined",
    "identity_source": "t.created",
    "identity_mapping": "(SELECT created FROM iam_group WHERE id = t.group_id)",
    "console_account": _LOGIN_CREATED.format("login_id"),
    "auth_user_groups": _LOGIN_CREATED.format("user_id"),
    "auth_user_user_permissions": _LOGIN_CREATED.format("user_id"),
    "auth_group_permissions": "NULL",
    "temp_url_key": "t.created",
    "account_user": "t.created",
    "iam_group": "t.created",
    "iam_membership": "(SELECT greatest(u.created, g.created) FROM account_user u, iam_group g"
    " WHERE (u.id, g.id) = (t.user_id, t.group_id))",
    "iam_role": "t.created",
    "iam_policy": "t.created",
    "iam_oidc_provider": "t.created",
    "bucket": "t.created",
    "bucket_document": _BUCKET_CREATED,
    "inventory_report": _BUCKET_CREATED,
    "version": "t.last_modified",
}
# These rows have no revision, so a change that was taken back leaves no trace in the first merge.
_REVERTIBLE = {
    "auth_user": ("is_active", "is_staff", "is_superuser"),
    "identity_source": ("enabled", "options", "tenant_id"),
    "identity_mapping": ("role",),
    "kms_key": ("enabled",),
    "inventory_report": ("settings",),
    "remote": ("endpoint",),
    "event_target": ("address",),
}
TABLES = tuple(_CREATED | _REVERTIBLE | {"iam_service_account": ""})
# What identifies a row in every history, unless that is its primary key. Serial ids do not.
_IDENTITY = {
    "auth_user": ("date_joined",),
    "auth_user_groups": ("user_id", "group_id"),
    "auth_user_user_permissions": ("user_id", "permission_id"),
    "auth_group_permissions": ("group_id", "permission_id"),
    "bucket_document": ("bucket_id", "kind"),
    "iam_service_account": ("key_id",),
}
_GRANTING_ACL = "t.acl NOT IN ('private', 'bucket-owner-read', 'bucket-owner-full-control')"
# A difference in these columns revokes nothing, or the merge has a rule of its own for them.
HARMLESS = (
    *closing.HOUSEKEEPING, "id", "last_login", "enabled", "is_active", "revoked", "suspended",
    "name", "description", "entries", "rate_limit", "quota_bytes", "quota_objects", "versioning",
    "object_lock", "storage_policy", "last_manifest",
)  # fmt: skip

# The margin is for the hosts' clocks. An earlier release did not record the time.
_END_OF_MERGED = """(
    SELECT max(coalesce((digests ->> 'at')::timestamptz, 'infinity')) + interval '5 minutes'
      FROM diverged_row WHERE operation = 'source')"""
_SNAPSHOT_IS_LATER = f"current_setting('objstore.snapshot_end')::bigint > {SHARED} + 1"
_SNAPSHOT_WAS_MERGED = """EXISTS (
    SELECT FROM diverged_row WHERE operation = 'source' AND digests ->> 'lineage' = %s
       AND (digests ->> 'at')::timestamptz >= %s::timestamptz)"""
# This journal has nothing of the others beyond this transaction. `SHARED` may be lower.
_FORK = """(
    SELECT least(t.position, o.position) FROM later.database_history t
      JOIN database_history o USING (id) WHERE t.number > 0 ORDER BY t.number DESC LIMIT 1)"""
# Only a later event proves a grant the journal's own. After a gap, `SHARED` may be too early.
_OWN_AFTER = f"""CASE WHEN {SHARED} > 0 THEN greatest({SHARED}, least({_FORK}, (
    SELECT max((digests ->> 'reached')::bigint) FROM diverged_row WHERE operation = 'source')))
    ELSE 0 END"""

_TEMPORARY = """
CREATE TEMP TABLE doubtful (tbl text, key jsonb) ON COMMIT DROP;
CREATE TEMP TABLE reverted (tbl text, key jsonb, field text, before jsonb) ON COMMIT DROP
"""
# The journal's events that no merged journal has.
_OWN_ROW_EVENTS = f"""
SELECT {{identity}} AS identity, one.body ->> 'operation' AS op, e.xid
  FROM {EVENTS}, jsonb_populate_record(NULL::{{table}}, {{decode}}(one.body -> 'row')) t
 WHERE e.kind = '{{kind}}' AND one.body ->> 'table' = '{{table}}' AND e.xid > {SHARED}
"""
_OWN_VERSION_EVENTS = f"""
SELECT jsonb_build_array(body -> 'id') AS identity, e.xid, body -> 'set' AS columns,
       CASE e.kind WHEN 'amend' THEN 'update' WHEN 'delete' THEN 'delete' ELSE 'insert' END AS op
  FROM {EVENTS} WHERE e.kind IN ('put', 'complete', 'amend', 'delete') AND e.xid > {SHARED}
"""
# The transaction before which the journal had nothing new about the row.
_SINCE = f"""
INSERT INTO merged
SELECT tbl, m.key, 'since', jsonb_build_array(min(e.xid))
  FROM merged m JOIN {{table}} t ON m.key = {{key}} JOIN ({{events}}) e ON identity = {{identity}}
 WHERE tbl = '{{table}}' AND ({{grants}} OR m.op = 'update')
   AND (m.op, e.op) IN (('insert', 'insert'), ('update', 'update'))
   AND (m.op = 'insert' OR NOT {_SNAPSHOT_IS_LATER})
 GROUP BY 1, 2
"""
# The journal had another value than the database even before it went its own way.
_REVERTED = f"""
WITH shared AS (
    SELECT DISTINCT ON (row -> 'id') row FROM (
        SELECT payload -> 'body', 0 FROM snap_{{table}}
        UNION ALL
        SELECT body -> 'row', e.seq FROM {EVENTS}
         WHERE e.kind = '{{kind}}' AND body ->> 'table' = '{{table}}' AND e.xid <= {_OWN_AFTER}
    ) one (row, place) ORDER BY row -> 'id', place DESC
)
INSERT INTO reverted SELECT '{{table}}', {{key}}, field, to_jsonb(t) -> field
  FROM {{table}} t JOIN shared ON row -> 'id' = to_jsonb(t.id), unnest(%s::text[]) field
 WHERE row -> field IS DISTINCT FROM to_jsonb(t) -> field
"""
_CHANGED_BACK = """
INSERT INTO doubtful SELECT tbl, key FROM reverted JOIN {table} t ON key = {key}
 WHERE tbl = '{table}' AND to_jsonb(t) -> field NOT IN (before, 'false')
"""
_ADDED = f"""
INSERT INTO doubtful SELECT tbl, m.key FROM merged m JOIN {{table}} t ON m.key = {{key}}
 WHERE tbl = '{{table}}' AND op = 'insert' AND {{grants}}
   AND ({{created}} > {_END_OF_MERGED}) IS NOT TRUE
   AND NOT EXISTS (SELECT FROM ({{events}}) e
                    WHERE identity = {{identity}} AND e.op = 'insert' AND e.xid > {_OWN_AFTER})
"""
# Policies and lifecycle rules go by tags.
_AMENDED = f"""
INSERT INTO doubtful
SELECT tbl, m.key FROM merged m JOIN version t ON m.key = jsonb_build_array(t.id),
       unnest(ARRAY['acl', 'tags']) field
 WHERE tbl = 'version' AND op = 'update' AND content -> 'columns' ? field
   AND (field = 'tags' OR {_GRANTING_ACL})
   AND NOT EXISTS (SELECT FROM ({_OWN_VERSION_EVENTS}) e
                    WHERE identity = m.key AND columns ? field AND e.xid > {_OWN_AFTER})
"""
# The rows that an earlier merge brought, and which this journal lacks or has otherwise.
_KEPT = f"""
INSERT INTO doubtful
SELECT tbl, one.key FROM (
    SELECT tbl, key, bool_or(op = 'insert') AS is_added,
           count(*) FILTER (WHERE op = 'since') >= count(*) FILTER (WHERE op <> 'since')
           AND min(columns[1]::bigint) FILTER (WHERE op = 'since') > {_FORK} AS is_own
      FROM earlier WHERE tbl = '{{table}}' AND op IN ('insert', 'update', 'since') GROUP BY 1, 2
) one JOIN {{table}} t ON one.key = {{key}} LEFT JOIN later.{{table}} o ON {{same}}
 WHERE CASE WHEN o IS NULL THEN is_added AND {{grants}} ELSE {{differs}} END
   AND ({{identity}} IN (SELECT identity FROM ({{events}}) e WHERE {{is_relevant}})
        OR {_SNAPSHOT_IS_LATER} AND NOT {_SNAPSHOT_WAS_MERGED} AND is_own IS NOT TRUE
           AND (o IS NULL AND {{created}} > %s::timestamptz + interval '5 minutes') IS NOT TRUE)
"""
# Logging in writes an event too.
_CHANGES_LOGIN = f"""e.op = 'delete' OR e.xid IN (
    SELECT xid FROM (
        SELECT xid, row, lag(row) OVER (PARTITION BY row -> 'id' ORDER BY place) AS before FROM (
            SELECT 0, 0, (payload -> 'body') - 'last_login' FROM snap_auth_user
            UNION ALL
            SELECT e.xid, e.seq, (body -> 'row') - 'last_login' FROM {EVENTS}
             WHERE e.kind = 'configuration' AND body ->> 'table' = 'auth_user'
        ) one (xid, place, row)
    ) steps WHERE row IS DISTINCT FROM before)"""
# The merge then keeps the stronger lock, as if the database had set its own.
_KEEP_LOCKS = f"""
INSERT INTO touched
SELECT 'version', jsonb_build_array(id), 'update', fields
  FROM version v JOIN later.version t USING (id), LATERAL (VALUES
       (ARRAY['lock_until'], v.lock_until > coalesce(t.lock_until, '-infinity')
                             OR v.lock_mode < t.lock_mode),  -- COMPLIANCE sorts first
       (ARRAY['lock_hold', 'hold_changed_at'], v.lock_hold AND NOT t.lock_hold)
  ) lock (fields, is_weaker)
 WHERE is_weaker AND (
    jsonb_build_array(id) IN (
        SELECT key FROM earlier
         WHERE tbl = 'version' AND (op = 'insert' OR 'lock_mode' = ANY (columns)))
    OR (jsonb_build_array(id), fields[1]) NOT IN (
        SELECT identity, jsonb_object_keys(columns) FROM ({_OWN_VERSION_EVENTS}) e
         WHERE e.xid > {_OWN_AFTER}))
"""


def prepare(stage: Staged) -> None:
    """Before a merge that follows another."""
    stage.run(_TEMPORARY)
    stage.run(_KEEP_LOCKS)
    for table, columns in _REVERTIBLE.items():
        stage.run(_sql(stage, _REVERTED, table), list(columns))


def find(stage: Staged) -> None:
    """After that merge: fill the temporary table `doubtful`."""
    stage.run("ANALYZE merged, earlier")
    stage.run(_AMENDED)
    for table in _REVERTIBLE:
        stage.run(_sql(stage, _CHANGED_BACK, table))
    for table in _tables_in(stage, "merged"):
        stage.run(_sql(stage, _ADDED, table))
    lineage, snapshot_time = str(stage.journal.lineage), stage.journal.about["at"]
    for table in _tables_in(stage, "earlier"):
        if table != "kms_key":  # their versions are combined, and disabling wins
            stage.run(_sql(stage, _KEPT, table), lineage, snapshot_time, snapshot_time)


def record(stage: Staged) -> None:
    """After any merge: note when the journal made its grants, for a merge that may follow."""
    stage.run("ANALYZE merged")
    for table in _tables_in(stage, "merged"):
        stage.run(_sql(stage, _SINCE, table))


def _tables_in(stage: Staged, changes: str) -> list[str]:
    found = stage.run(f"SELECT DISTINCT tbl FROM {changes} WHERE tbl = ANY (%s)", list(TABLES))
    return [table for (table,) in found]


def _sql(stage: Staged, statement: str, table: str) -> str:
    described, columns = BY_NAME[table], _IDENTITY.get(table, ("id",))
    names = {
        "identity": f"jsonb_build_array({', '.join(f't.{name}' for name in columns)})",
        "same": " AND ".join(f"o.{name} = t.{name}" for name in columns),
        "created": _CREATED.get(table, "NULL"),
    }
    if table == "version":
        return for_table(
            stage,
            statement,
            table,
            events=_OWN_VERSION_EVENTS,
            grants=_GRANTING_ACL,
            differs=f"o.tags <> t.tags OR o.acl IS DISTINCT FROM t.acl AND {_GRANTING_ACL}",
            is_relevant="(e.op = 'delete' OR e.columns ?| '{acl,tags}')",
            **names,
        )
    decode = f"journal_decode_{described.codec}" if described.codec else ""
    harmless = f"'{{{','.join((*HARMLESS, *described.ignore))}}}'::text[]"
    differs = f"to_jsonb(o) - {harmless} <> to_jsonb(t) - {harmless}"
    if table == "auth_user":  # the merge finds no switch in a row that it has renumbered
        differs += " OR t.is_active AND NOT o.is_active"
    return for_table(
        stage,
        statement,
        table,
        events=for_table(stage, _OWN_ROW_EVENTS, table, decode=decode, **names),
        grants=str(table in _CREATED),
        differs=differs,
        is_relevant=_CHANGES_LOGIN if table == "auth_user" else "true",
        **names,
    )
