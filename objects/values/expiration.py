"""The headers that say when lifecycle rules will remove an object or an upload."""

from __future__ import annotations

import string
from collections.abc import Mapping
from datetime import UTC, date, datetime, time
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
    return f'expiry-date="{_midnight(expiry[0])}", rule-id="{quote(expiry[1])}"'


def abort_headers(bucket: BucketView, key: str, initiated: datetime) -> dict[str, str]:
    """When a lifecycle rule aborts an upload, and which; empty if none does."""
    lifecycle = bucket.configuration.get(LifecycleConfiguration)
    abort = lifecycle.upload_abort(key, initiated) if lifecycle else None
    if abort is None:
        return {}
    day, rule_id = abort
    # Clients take the header for the id itself, so only what a header cannot carry is encoded.
    shown_id = quote(rule_id, safe=f"{string.punctuation} ")
    return {"x-amz-abort-date": _midnight(day), "x-amz-abort-rule-id": shown_id}


def _midnight(day: date) -> str:
    return format_datetime(datetime.combine(day, time(), UTC), usegmt=True)
