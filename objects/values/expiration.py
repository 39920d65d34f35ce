"""The `x-amz-expiration` header."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, time
from email.utils import format_datetime
from urllib.parse import quote

from buckets.configuration.lifecycle import LifecycleConfiguration
from buckets.values import BucketView

HEADER = "x-amz-expiration"


def expiration(
    bucket: BucketView, key: str, size: int, tags: Mapping[str, str], written: datetime
) -> str | None:
    """The value for a key's current version; None if no lifecycle rule expires it."""
    if LifecycleConfiguration.KIND not in bucket.documents:
        return None
    lifecycle = bucket.configuration.get(LifecycleConfiguration)
    expiry = lifecycle.expiry(key, size, tags, written) if lifecycle else None
    if expiry is None:
        return None
    day = format_datetime(datetime.combine(expiry[0], time(), UTC), usegmt=True)
    return f'expiry-date="{day}", rule-id="{quote(expiry[1])}"'
