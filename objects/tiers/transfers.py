"""The progress and failures of single moves, which outlive a job's steps. Blocking."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from objects.metadata.found import Found
from objects.models import Transfer
from objstore_core.base import backoff
from objstore_core.django_helpers import statements

_FIRST_RETRY_S = 15
_LONGEST_RETRY_S = 3600
_OBSOLETE = """
    SELECT t.id FROM tier_transfer t LEFT JOIN version v ON v.id = t.version_id
     WHERE v.id IS NULL OR CASE t.job
           WHEN 'transition' THEN v.tiering ? 'target'
           WHEN 'convert' THEN v.tiering ? 'source'
           WHEN 'restore' THEN v.tiering ? 'restore_days'
               OR (v.tiering ->> 'restored_until')::bigint <= extract(epoch FROM now())
           -- The subject of a re-encoding is the bucket, which a space and a filter may follow.
           ELSE EXISTS (SELECT FROM job WHERE family = t.job AND split_part(key, ' ', 1) = t.bucket)
           END IS NOT TRUE
     LIMIT 1000
"""


@transaction.atomic
def resume(job: str, found: Found, destination: str) -> Transfer:
    """The version's transfer. It starts again if it was for other bytes or another destination."""
    bucket, version, key = found.bucket, found.version, found.question.key
    assert bucket is not None
    assert version is not None
    # The id alone does not identify the bytes: a replica may reuse that of a deleted version.
    data_key_id = version.encryption and version.encryption.id
    plan = f"{destination} {bucket.id} {version.etag} {version.stored_size} {data_key_id}"
    rows = Transfer.objects.filter(version_id=version.id, job=job)
    for outdated in rows.exclude(plan=plan):
        drop(outdated.id)
    described = {"bucket": bucket.name, "key": key, "size": version.stored_size, "plan": plan}
    return rows.get_or_create(version_id=version.id, job=job, defaults=described)[0]


def advance(transfer_id: UUID, done_bytes: int) -> None:
    """Record the progress of a transfer that writes nothing to the drives."""
    Transfer.objects.filter(id=transfer_id).update(
        done_bytes=done_bytes, attempts=0, error="", retry_at=None, changed=Now()
    )


def drop(transfer_id: UUID) -> None:
    """Forget a transfer, and release what it wrote unless a version uses that by now."""
    statements.rows("SELECT drop_transfer(%s)", transfer_id)


def finish(job: str, version_ids: Collection[UUID]) -> None:
    """Forget the transfers and failures of versions that have been moved."""
    for transfer in Transfer.objects.filter(job=job, version_id__in=version_ids):
        drop(transfer.id)


def fail(job: str, version_id: UUID, bucket: str, key: str, size: int, error: str) -> None:
    """Record a failure, and keep the version out of the next passes. Its progress stays."""
    row, _ = Transfer.objects.get_or_create(
        version_id=version_id, job=job, defaults={"bucket": bucket, "key": key, "size": size}
    )
    wait_s = backoff.delay_s(row.attempts + 1, _FIRST_RETRY_S, _LONGEST_RETRY_S)
    Transfer.objects.filter(id=row.id).update(
        attempts=row.attempts + 1,
        error=error[:1000].replace("\0", ""),
        retry_at=Now() + timedelta(seconds=wait_s),
        changed=Now(),
    )


def retry_now(job: str) -> None:
    """Let the next pass try the failed versions, however often they have failed."""
    Transfer.objects.filter(job=job, retry_at__isnull=False).update(retry_at=None)


def drop_obsolete() -> int:
    """Drop some transfers whose version is gone or no longer waits for them; how many."""
    obsolete = statements.rows(_OBSOLETE)
    for (transfer_id,) in obsolete:
        drop(transfer_id)
    return len(obsolete)
