"""Tells lost version rows from deleted ones, by the usage that commits have recorded."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from objstore_core.django_helpers import statements

MESSAGE = "The database has fewer versions than it recorded, so this waits for its check."

# Counting `ctid` reads the table. An index alone would still have the rows of a zeroed page.
_IS_SHORT = """
SELECT (SELECT count(ctid) FROM version WHERE bucket_id = %(bucket)s) < coalesce(sum(versions), 0)
  FROM (SELECT versions FROM usage WHERE bucket_id = %(bucket)s
        UNION ALL SELECT versions FROM usage_delta WHERE bucket_id = %(bucket)s) recorded
 WHERE EXISTS (SELECT FROM bucket WHERE id = %(bucket)s)
"""


@transaction.atomic
def detect(bucket_id: UUID) -> bool:
    """Whether the bucket lacks rows, in which case a check is queued. It reads all of them."""
    statements.changed("SET LOCAL statement_timeout = 0")
    if is_short := bool(statements.one(_IS_SHORT, bucket=bucket_id)):
        statements.rows("SELECT metadata_suspect()")
    return is_short
