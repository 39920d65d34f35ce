"""Takes a newer or diverged history from the journal into the database.

Every row that the database has not changed by itself gets the journal's state. Rolling forward is
the case in which it has changed few or none. Where both sides changed a row, the database wins,
except that revocations and locks win on either side, and that data keeps its bucket.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from objstore_core.base import conflict_rules
from objstore_core.base.errors import ConfigurationError
from objstore_site.recovery import (
    closing,
    columns,
    divergence,
    doubtful_access,
    keeping_both,
    kept_replication,
    kms_keys,
    locations,
    revocations,
    tombstones,
    withholding,
)
from objstore_site.recovery.protection import revoke_grants
from objstore_site.recovery.staging import NEVER_BACK, Staged, describe
from storage_nodes.journal import access_tables, schema
from storage_nodes.journal.registry import BY_NAME, TABLES

# Merged by `locations` and `finish.sql`, or valid only for the database that wrote them.
_NOT_GENERIC = ("segment", "remote_copy", "database_history", "event_checkpoint", "event_saved")
# Rows that stay, or come back, as long as this holds. Parents come after their children.
_NEEDED = {
    "bucket": "EXISTS (SELECT FROM version WHERE bucket_id = t.id)",
    "tenant": "EXISTS (SELECT FROM bucket WHERE tenant_id = t.id)",
    "bucket_document": "t.bucket_id IN (SELECT id FROM retained)",
    "kms_key": "t.tenant_id IS NULL OR t.tenant_id IN (SELECT id FROM tenant)",
    "account_user": "t.is_root AND t.tenant_id IN (SELECT id FROM retained)",
    "storage_class": "t.name IN (SELECT tier_id FROM remote_copy)"
    " OR t.name IN (SELECT storage_class FROM version)",
    "kept_shard": "true",
    "drive": "true",
    "node": "EXISTS (SELECT FROM drive WHERE node_id = t.id)",
    "zone": "EXISTS (SELECT FROM node WHERE zone_id = t.id)",
}
_RETAIN = """
INSERT INTO retained SELECT id FROM {table} t
 WHERE NOT EXISTS (SELECT FROM later.{table} o WHERE o.id = t.id) AND NOT {inserted}
    OR {deleted}
"""
# Neither can be switched off, and the versions of the side that has them depend on them.
_KEEP_VERSIONING = """
UPDATE {table} o SET object_lock = o.object_lock OR t.object_lock, versioning = t.versioning
  FROM {other} t WHERE o.id = t.id
   AND (t.object_lock AND NOT o.object_lock OR o.versioning = '' AND t.versioning <> '')
"""
# An earlier merge with the same history may have kept an object under another key.
_KEEP_RECOVERED_KEYS = """
UPDATE later.version t SET key = v.key FROM version v
 WHERE v.id = t.id AND v.key <> t.key AND v.key ~ '[.]recovered-[0-9a-f]{8}$'
"""
# Whether the journal's row `t` is news. Its snapshot has no events, but some rows have revisions.
_CHANGED_THERE = """
NOT EXISTS (SELECT FROM change c WHERE c.body -> 'row' = to_jsonb(t))
AND (to_jsonb(t) IN (SELECT payload #> '{{body,row}}' FROM event
                      WHERE payload #>> '{{body,table}}' = '{table}')
     OR (to_jsonb(t) ->> 'revision')::bigint > (
         SELECT max(seq) FROM change c
          WHERE body ? 'row' AND NOT EXISTS (SELECT FROM own_change own WHERE own.id = c.id)))
"""
_CONFLICTS = """
SELECT to_jsonb(t) FROM later.{table} t JOIN {table} o ON {own_key} = {key}
 WHERE {touched} AND to_jsonb(t) - %s::text[] <> to_jsonb(o) - %s::text[] AND {changed_there}
"""
# One side edited a document that the other deleted.
_HALF_DELETED = """
SELECT row FROM (
    SELECT to_jsonb(t), bucket_id FROM bucket_document t
     WHERE {touched} AND NOT {inserted} AND id NOT IN (SELECT id FROM later.bucket_document)
    UNION ALL
    SELECT to_jsonb(t), bucket_id FROM later.bucket_document t WHERE {deleted} AND coalesce(
        (SELECT digests ->> 'body' <> md5(to_jsonb(t.body)::text) FROM base
          WHERE tbl = 'bucket_document' AND key = jsonb_build_array(t.id)), {changed_there})
) one (row, bucket_id) WHERE bucket_id IN (SELECT id FROM bucket EXCEPT TABLE retained)
"""
_EVENTS = """
INSERT INTO event_delivery (target_id, bucket, key, record, dead, since, last_error, attempts)
SELECT target_id, bucket, key, record, dead, since, last_error, 0 FROM later.event_delivery t
 WHERE NOT EXISTS (
    SELECT FROM event_delivery o WHERE (o.target_id, o.record) = (t.target_id, t.record))
 ORDER BY id
"""
_OWN_DOCUMENT = """
SELECT body, name FROM bucket b LEFT JOIN bucket_document ON b.id = bucket_id AND kind = %s
 WHERE b.id = %s
"""
_THEIR_DOCUMENTS = f"""
SELECT kind, bucket_id::text, body FROM later.bucket_document
 WHERE kind IN {access_tables.DOCUMENTS}
"""
_SET_DOCUMENT = "UPDATE bucket_document SET body = %s WHERE kind = %s AND bucket_id = %s"
_COUNT = "SELECT count(*) FROM merged WHERE tbl = 'version' AND op = %s"


@dataclass
class Merged:
    """The fields are an interface: the recovery commands print them with `--json`."""

    # The time of the last change that was taken from the journal.
    reached: str = ""
    versions_added: int = 0
    versions_removed: int = 0
    conflicts: list[str] = field(default_factory=list)
    events_lost: list[str] = field(default_factory=list)


def merge(stage: Staged, *, keeps_both: bool = False) -> Merged:
    """Raises `ConfigurationError` if the histories cannot be combined without loss.

    `keeps_both` is for a merge that nobody watches, which settles clashing renames by itself.
    """
    result = Merged(reached=stage.report.reached, events_lost=stage.report.events_lost)
    follows_another = divergence.find(stage)
    routes = kept_replication.prepare(stage)
    kms_keys.combine(stage)
    stage.run(_KEEP_VERSIONING.format(table="bucket", other="later.bucket"))
    stage.run(_KEEP_VERSIONING.format(table="later.bucket", other="bucket"))
    stage.run(_KEEP_RECOVERED_KEYS)
    result.conflicts += keeping_both.objects(stage)
    if follows_another:
        tombstones.apply(stage)
        withholding.prepare(stage)
    for name in ("versions_prepare.sql", "versions_merge.sql", "versions_apply.sql"):
        stage.run_file(name)
    locations.take_segments(stage, _touched("segment"))
    locations.take_remote_copies(stage, _touched("remote_copy"))
    stage.drop("remote_copy", f"NOT {_touched('remote_copy')} AND t.id NOT IN (TABLE needed_copy)")
    special = (*_NOT_GENERIC, *_NEEDED, *NEVER_BACK)
    others = [one.name for one in TABLES if one.kind and one.name not in special]
    for table in (*_NEEDED, *others):
        _renumber(stage, table)
    stage.run("CREATE TEMP TABLE retained (id uuid) ON COMMIT DROP")
    for table in (*_NEEDED, *others):
        if keeps_both:
            result.conflicts += keeping_both.names(stage, table)
        result.conflicts += _merge_table(stage, table)
    for table, column, refuses in access_tables.SWITCHES:
        stage.run(
            f"UPDATE {table} o SET {column} = %s FROM later.{table} t"
            f" WHERE o.id = t.id AND t.{column} = %s AND o.{column} <> t.{column}"
            f" AND NOT {_is_settled(stage, table)}",
            refuses,
            refuses,
        )
    stage.run("UPDATE tenant SET suspended = true WHERE id IN (TABLE retained)")
    has_returned = _touched("bucket", "insert").replace("{key}", "jsonb_build_array(t.bucket_id)")
    result.conflicts += revoke_grants(
        stage, f"t.bucket_id IN (TABLE retained) AND NOT {has_returned}"
    )
    result.conflicts += kept_replication.after_merge(stage, routes)
    # Only one history can have extended a chain, though both may have delivered its last file.
    stage.take("audit_chain", "t.length > (SELECT length FROM audit_chain WHERE id = t.id)")
    stage.run(_EVENTS)
    if follows_another:
        result.conflicts += withholding.apply(stage)
    tombstones.record(stage)
    doubtful_access.record(stage)
    result.versions_added = stage.run(_COUNT, "insert")[0][0]
    result.versions_removed = stage.run(_COUNT, "delete")[0][0]
    return result


def _touched(table: str, operation: str = "") -> str:
    only = f" AND op = '{operation}'" if operation else ""
    return f"EXISTS (SELECT FROM touched WHERE tbl = '{table}' AND touched.key = {{key}}{only})"


def _is_settled(stage: Staged, table: str) -> str:
    """Whether the journal's row is only what this database had before its own change."""
    return (
        f"EXISTS (SELECT FROM change c WHERE c.body ->> 'table' = '{table}'"
        " AND c.body -> 'row' = to_jsonb(t))"
    )


def _merge_table(stage: Staged, table: str) -> list[str]:
    """Returns the conflicts."""
    key = stage.key(table)
    listed = stage.run(_THEIR_DOCUMENTS) if table == "bucket_document" else []
    documents = {(kind, bucket_id): body for kind, bucket_id, body in listed}
    touched, inserted, deleted = (
        _touched(table, operation).replace("{key}", key) for operation in ("", "insert", "delete")
    )
    needed = f"coalesce({_NEEDED.get(table, 'false')}, false)"
    # Only workers update a link, which is no reason to keep one that the other history removed.
    is_ours = inserted if table in (*access_tables.IDENTITIES, "replication_link") else touched
    stage.drop(table, f"NOT {is_ours} AND NOT {needed}")
    renamed = kms_keys.make_way(stage) if table == "kms_key" else []
    has_base = f"EXISTS (SELECT FROM base WHERE tbl = '{table}' AND base.key = {key})"
    ignored = [*BY_NAME[table].ignore, "revision"]
    changed_there = _CHANGED_THERE.format(table=table)
    both = _CONFLICTS.format(
        table=table,
        key=key,
        own_key=stage.key(table, "o"),
        touched=f"{touched} AND NOT {has_base}",
        changed_there=changed_there,
    )
    is_log = table in ("audit", "daily_traffic")
    rows = [] if is_log else [row for (row,) in stage.run(both, ignored, ignored)]
    if table == "bucket_document":
        half_deleted = _HALF_DELETED.format(
            touched=touched, inserted=inserted, deleted=deleted, changed_there=changed_there
        )
        rows += [row for (row,) in stage.run(half_deleted)]
    changed = [(row, set[str]()) for row in rows]
    if table in divergence.MERGED_BY_COLUMN:
        changed += columns.combine_rows(stage, table, touched)
    conflicts = renamed + [_changed_twice(stage, table, *one) for one in changed]
    wanted = f"NOT {touched} OR CASE WHEN {deleted} THEN {needed} ELSE {has_base} END"
    if table in ("bucket", "tenant"):
        conflicts += stage.make_way(table, f"later.{table}", table, wanted)
    stage.take(table, wanted)
    if table in ("bucket", "tenant"):
        stage.run(_RETAIN.format(table=table, inserted=inserted, deleted=deleted))
    if table in ("bucket", "tenant", "kms_key", "storage_class", "drive", "node", "zone"):
        stage.require_placed(table, f"({wanted}) AND {needed}")
    lost = stage.unplaced(table, wanted) if table != "daily_traffic" else []
    for row in rows if table in access_tables.IDENTITIES else ():
        columns.keep_denials(stage, table, row)
    for row, contested in changed:
        conflicts += revocations.keep(stage, table, row, contested)
    for row in (*(row for row, _ in changed), *lost) if documents else ():
        if theirs := documents.get((row["kind"], row["bucket_id"])):
            conflicts += _keep_denials(stage, row["kind"], row["bucket_id"], theirs)
    return conflicts + [_created_twice(stage, table, row) for row in lost]


def _changed_twice(stage: Staged, table: str, row: dict[str, Any], lost: set[str]) -> str:
    subject = describe(stage, table, row)
    text = f"Both histories changed the {subject}; this database's change stays."
    if "inline_policies" in row:
        text += " The other's removals and denials count too."
    closing.note(stage, table, row, text, lost)
    return text


def _created_twice(stage: Staged, table: str, row: dict[str, Any]) -> str:
    text = f"Both histories created the {describe(stage, table, row)}; this database's stays."
    closing.note(stage, table, row, text)
    return text


def _keep_denials(stage: Staged, kind: str, bucket_id: str, theirs: str) -> list[str]:
    """Add the journal's restrictions to a bucket's document that was written or deleted here."""
    for own, name in stage.run(_OWN_DOCUMENT, kind, bucket_id):
        if body := conflict_rules.restricted_document(kind, own, theirs):
            if own is None:
                stage.take("bucket_document", f"t.kind = '{kind}' AND t.bucket_id = '{bucket_id}'")
            stage.run(_SET_DOCUMENT, body, kind, bucket_id)
            return [f"The {kind} of the bucket {name} also has the other history's denials now."]
    return []


def _renumber(stage: Staged, table: str) -> None:
    """Both histories draw the same serial ids, for rows that have nothing to do with each other."""
    serial = next((c for c in schema.columns(stage.connection, table) if c.sequence), None)
    if serial is None:
        return
    name, key = serial.name, stage.key(table)
    same = "o.uuid = t.uuid" if table == "drive" else "to_jsonb(o) = to_jsonb(t)"
    inserted = _touched(table, "insert").replace("{key}", key)
    clashing = stage.run(
        f"SELECT {name} FROM later.{table} t WHERE {inserted}"
        f" AND NOT EXISTS (SELECT FROM {table} o WHERE o.{name} = t.{name} AND {same})"
        f" AND NOT {_is_settled(stage, table)}"
    )
    if not clashing:
        return
    if table == "drive":
        raise ConfigurationError(
            f"Both histories added a different drive {clashing[0][0]}, so they cannot be merged."
            " Nothing was changed."
        )
    [(offset,)] = stage.run(
        f"SELECT greatest((SELECT max({name}) FROM later.{table}),"
        f" (SELECT max({name}) FROM {table}),"
        f" (SELECT max((key ->> 0)::bigint) FROM touched WHERE tbl = '{table}'))"
    )
    referring = [
        (child, one.column)
        for child in BY_NAME
        for one in schema.foreign_keys(stage.connection, child)
        if one.parent == table
    ]
    for child, column in ((table, name), *referring):
        stage.run(
            f"UPDATE later.{child} SET {column} = {column} + %s WHERE {column} = ANY (%s)",
            offset,
            [row[0] for row in clashing],
        )
