"""Second sources for jobs that would destroy something because of a missing or outdated row."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet

MESSAGE = "The database has fewer versions than it recorded, so this waits for its check."

# Counting `ctid` reads the table. An index alone would still have the rows of a zeroed page.
_IS_SHORT = """
SELECT (SELECT count(DISTINCT ctid) FROM version WHERE same(bucket_id, %(bucket)s))
       < coalesce(sum(versions), 0)
  FROM (SELECT versions FROM usage WHERE bucket_id = %(bucket)s
        UNION ALL SELECT versions FROM usage_delta WHERE bucket_id = %(bucket)s) recorded
 WHERE EXISTS (SELECT FROM bucket WHERE id = %(bucket)s)
"""
_IS_OUTDATED = """
SELECT versions_are_outdated(%s::uuid[]) OR bool_or(bucket_is_outdated(id))
  FROM unnest(%s::uuid[]) id
"""
_LACKS_UPLOAD_ROWS = """
SELECT EXISTS (SELECT FROM extent e LEFT JOIN part p ON p.id = e.part_id
                WHERE e.part_id IS NOT NULL AND p.ctid IS NULL)
    OR EXISTS (SELECT FROM part p LEFT JOIN upload u ON u.id = p.upload_id WHERE u.ctid IS NULL)
"""
_IS_UNDER_ITS_KEY = """
SELECT EXISTS (SELECT FROM unnest(%s::uuid[], %s::text[]) AS x (id, key), LATERAL (
    SELECT FROM version v WHERE same(v.bucket_id, %s) AND same(v.key, x.key)
       AND (v.id = x.id) IS TRUE LIMIT 1) found)
"""
_MISSED_BY_DELETES = """
SELECT DISTINCT found.id::text, m.key FROM missed_delete m, LATERAL (
    SELECT v.id FROM version v WHERE same(v.bucket_id, m.bucket_id) AND same(v.key, m.key)
       AND (m.is_mirrored IS NOT TRUE OR v.id = m.identity)
       AND missed_delete_means(m.version_id, m.identity, m.seq, m.created,
                               v.id, v.source_id, v.is_null, v.rank, v.last_modified) LIMIT 1) found
 WHERE m.bucket_id = %s
"""


@transaction.atomic
def detect(bucket_id: UUID) -> bool:
    """Whether the bucket lacks rows, in which case a check is queued. It reads all of them."""
    statements.changed("SET LOCAL statement_timeout = 0")
    if is_short := bool(statements.one(_IS_SHORT, bucket=bucket_id)):
        statements.rows("SELECT metadata_suspect()")
    return is_short


def require_current(bucket_ids: Iterable[UUID], version_ids: Iterable[object] = ()) -> None:
    """Raises `NotYet` if their settings, locks or tags are outdated. Use no transaction."""
    versions = "{" + ",".join(map(str, version_ids)) + "}"
    _wait_if(statements.one(_IS_OUTDATED, versions, list(bucket_ids)), "has an outdated row")


def require_all_uploads() -> None:
    """Raises `NotYet` if rows of open uploads or their parts are lost. Use no transaction."""
    _wait_if(statements.one(_LACKS_UPLOAD_ROWS), "lacks rows of open uploads")


def require_absent(bucket_id: UUID, versions: Sequence[tuple[str, str]]) -> None:
    """For ids and keys that were not found by id. Raises `NotYet` if the keys' index has one."""
    ids, keys = ([one[column] for one in versions] for column in (0, 1))
    _wait_if(statements.one(_IS_UNDER_ITS_KEY, ids, keys, bucket_id), "has indexes that disagree")


def missed_by_deletes(bucket_id: UUID) -> dict[str, str]:
    """The keys, by version id, of the versions that damage hid from their deletes."""
    return dict(statements.rows(_MISSED_BY_DELETES, bucket_id))


def require_deletes_repeated(bucket_id: UUID) -> None:
    """Raises `NotYet` if the bucket has a version that damage hid from its delete."""
    _wait_if(bool(missed_by_deletes(bucket_id)), "has missed a delete")


def _wait_if(is_wrong: bool, finding: str) -> None:
    if is_wrong:
        statements.rows("SELECT metadata_suspect()")
        raise NotYet(f"The database {finding}, so this waits for its check.", after_s=60)
