"""Keeps every version of a KMS key that two histories have rotated separately."""

from __future__ import annotations

from psycopg.types.json import Jsonb

from objstore_site.recovery.staging import Staged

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
