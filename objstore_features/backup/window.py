"""How far back a restore would find both a tested backup and the data of all its objects."""

from __future__ import annotations

from datetime import datetime

from objstore_core.base.config import config
from objstore_core.django_helpers import statements

# A removed drive takes its trash along.
# A conversion deletes MinIO's files of deleted objects at once.
# Tiers keep deleted data for the trash period, or until `cluster reclaim`.
_EARLIEST = """
WITH data AS (
    SELECT greatest(
        (SELECT max(greatest(purged_until, CASE WHEN state = 'removed' THEN last_seen END))
           FROM drive),
        (SELECT now() FROM minio_volume WHERE state = 'converting'),
        (SELECT max(finished) FROM job_done WHERE family = 'convert'),
        (SELECT greatest(now() - make_interval(secs => %s),
                         (SELECT max(finished) FROM job_done
                           WHERE family = 'reclaim' AND subject = ''))
          WHERE EXISTS (SELECT FROM storage_class WHERE backend <> ''))) AS since)
SELECT min(greatest(finished, since)) FROM backup, data
 WHERE state = 'verified' AND (since IS NULL OR coalesce(restorable_until, finished) >= since)
"""


def earliest_whole_restore() -> datetime | None:
    """None if there is no such time."""
    earliest: datetime | None = statements.one(_EARLIEST, config().jobs.trash_s)
    return earliest
