"""When a version was last read, and which access level that puts it in."""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

from buckets.access_levels import due_level
from buckets.configuration.intelligent_tiering import ArchiveRules
from buckets.values import BucketView
from objects.models import ObjectAccess
from objects.values import read_days


def idle_days(version_id: UUID) -> int:
    """Blocking. A version without a record counts as just read."""
    rows = ObjectAccess.objects.filter(version_id=version_id)
    return read_days.idle_days(rows.values_list("last_read", flat=True).first())


def touch(bucket_id: UUID, version_id: UUID) -> None:
    """Blocking. Record a read at once."""
    ObjectAccess.objects.bulk_create(
        [ObjectAccess(version_id=version_id, bucket_id=bucket_id, last_read=read_days.today())],
        update_conflicts=True,
        update_fields=["last_read"],
        unique_fields=["version_id"],
    )


def level_due(bucket: BucketView, key: str, tags: Mapping[str, str], idle: int) -> str:
    """The level for an object that has been unread for `idle` days."""
    rules = bucket.configuration.get(ArchiveRules)
    return due_level(bucket.access_levels, rules.days_for(key, tags) if rules else {}, idle)
