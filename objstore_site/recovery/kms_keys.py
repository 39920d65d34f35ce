"""Keeps every KMS key and version that two histories have created separately."""

from __future__ import annotations

from psycopg.types.json import Jsonb

from objstore_site.recovery.staging import Conflict, Staged

# Rotating the master key changes how local versions are sealed, but not `rotated`.
_DIFFERENT = """
SELECT t.id, t.name, o.versions, t.versions, coalesce(o.rotated > t.rotated, false)
  FROM kms_key o JOIN later.kms_key t USING (id) WHERE o.rotated IS DISTINCT FROM t.rotated
"""
_RENUMBER = """
UPDATE later.{table} SET encryption = jsonb_set(
    encryption, '{{key_version}}', to_jsonb((encryption ->> 'key_version')::integer + %s))
 WHERE encryption ->> 'key' = %s AND (encryption ->> 'key_version')::integer > %s
"""
_RENAME = """
UPDATE later.kms_key t SET name = left(t.name, 45) || '-recovered-' || right(t.id::text, 8)
  FROM kms_key o WHERE o.name = t.name AND o.id <> t.id RETURNING o.name, t.name, t.tenant_id
"""
# A wrapped data key is random, so an equal one came from the journal.
_FOLLOW = """
UPDATE {table} o SET encryption = jsonb_set(o.encryption, '{{key}}', to_jsonb(%s::text))
  FROM later.{table} t
 WHERE o.id = t.id AND o.encryption = t.encryption AND o.encryption ->> 'key' = %s
"""


def combine(stage: Staged) -> None:
    """Give both sides the same versions. Call it before any object is taken from the journal."""
    for key_id, name, ours, theirs, is_ours_newer in stage.run(_DIFFERENT):
        shared = 1
        while shared < min(len(ours), len(theirs)) and ours[shared] == theirs[shared]:
            shared += 1
        if shared == len(ours):
            versions = theirs
        elif shared == len(theirs):
            versions = ours
        else:
            # New objects use the last version.
            versions = ours + theirs[shared:] + (ours[-1:] if is_ours_newer else [])
            for table in ("version", "upload"):
                stage.run(_RENUMBER.format(table=table), len(ours) - shared, name, shared)
        for table in ("kms_key", "later.kms_key"):
            stage.run(f"UPDATE {table} SET versions = %s WHERE id = %s", Jsonb(versions), key_id)


def make_way(stage: Staged) -> list[str]:
    """Rename the journal's keys whose names others have here. Call it after objects are taken."""
    texts = []
    for old, new, tenant_id in stage.run(_RENAME):
        for table in ("version", "upload"):
            stage.run(_FOLLOW.format(table=table), new, old)
        texts.append(f"There are two KMS keys {old}; one is now named {new}.")
        if tenant_id:
            stage.conflicts.append(Conflict(str(tenant_id), texts[-1]))
    return texts
