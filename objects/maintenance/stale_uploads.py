"""Multipart uploads that were left behind, and those completed long ago; synchronous.

Here: which they are, aborting and forgetting them. Not here: what clients ask of uploads
(multipart, uploads), when it is time (workers).

All times are the database's, as those of uploads and parts are: a worker's clock may be wrong. So
may that one: an upload is aborted when it was found to rest twice, and not before.

Promise: whether an upload rests is decided in `sql/uploads.sql` under its lock; false means that
something came meanwhile, and nothing was changed.
"""

from __future__ import annotations

from uuid import UUID

from buckets import directory
from buckets.configuration.lifecycle import LifecycleConfiguration
from objects.maintenance import missing_rows
from objects.values.staged import STAGED_HEADER
from objstore_core.base.version import CONFLICT
from objstore_core.django_helpers import statements


def stale_uploads(older_than_s: float, after: UUID, limit: int) -> list[UUID]:
    """Open uploads begun so long ago; whether they rest since then is decided one by one.

    In a namespace only a writable home ends a client's upload, since copies lack its rules.
    """
    return [
        row[0]
        for row in statements.rows(
            "SELECT id FROM upload WHERE state = 'open'"
            " AND initiated < trusted_time(statement_timestamp())"
            " - make_interval(secs => %s) AND id > %s"
            " AND (headers ? %s OR NOT EXISTS (SELECT FROM bucket_document d"
            " WHERE d.bucket_id = upload.bucket_id AND d.kind IN (%s, %s)))"
            " AND bucket_id <> ALL (%s::uuid[]) ORDER BY id LIMIT %s",
            older_than_s,
            after,
            STAGED_HEADER,
            directory.ROLE,
            CONFLICT,
            directory.unconfirmed_ids(),
            limit,
        )
    ]


def abort_stale(upload_id: UUID, older_than_s: float, certain_s: float) -> bool:
    """Abort an upload unless it or a part of it is younger.

    The first call only remembers what it found; one that comes `certain_s` later acts on it.
    An upload that a lifecycle rule applies to is left to that rule, however long it allows.
    """
    if _has_abort_rule(upload_id):
        return False
    buckets = statements.rows("SELECT bucket_id FROM upload WHERE id = %s", upload_id)
    missing_rows.require_current(row[0] for row in buckets)
    found = statements.rows(
        "SELECT abort_stale(%s, make_interval(secs => %s), make_interval(secs => %s))",
        upload_id,
        older_than_s,
        certain_s,
    )
    return bool(found[0][0])


def forget_completed(older_than_s: float, limit: int) -> int:
    """Completed uploads are remembered for clients that ask again; not for ever. How many went."""
    return len(
        statements.rows(
            "WITH gone AS (DELETE FROM upload WHERE id IN (SELECT id FROM upload"
            " WHERE state = 'completed'"
            " AND completed_at < trusted_time(statement_timestamp())"
            " - make_interval(secs => %s) LIMIT %s)"
            " RETURNING id), told AS ("
            "INSERT INTO change (kind, body) SELECT 'forget', jsonb_build_object('uploads',"
            " jsonb_agg(id)) FROM gone HAVING count(*) > 0) SELECT id FROM gone",
            older_than_s,
            limit,
        )
    )


def _has_abort_rule(upload_id: UUID) -> bool:
    found = statements.rows(
        "SELECT u.key, d.body, b.name FROM upload u JOIN bucket_document d USING (bucket_id)"
        " JOIN bucket b ON b.id = u.bucket_id WHERE u.id = %s AND d.kind = %s",
        upload_id,
        LifecycleConfiguration.KIND,
    )
    return any(
        rule.abort_uploads_days and rule.matches(key, 0, {})
        for key, body, bucket in found
        for rule in LifecycleConfiguration.loads(body, bucket).rules
    )
