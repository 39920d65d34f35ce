"""Keeps a copy's versions readable wherever the home's are, whatever each cell's classes are.

A version goes to a remote tier only if its home has archived it too.
"""

from __future__ import annotations

import math
from contextlib import suppress
from typing import Any

from buckets.values import BucketView
from objects.engine.writing import tiering_of_new
from objects.metadata.found import Found
from objects.services.tiers import restore
from objects.store import Store
from objects.values.tier_state import Tiering
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest, RestoreAlreadyInProgress
from objstore_features.namespace.mirror.items import Row


def describe(bucket: BucketView, row: Row) -> None:
    """At the sender: complete the row's `archive`, which is None unless it is on a remote tier."""
    found = bucket.storage_class(row["storage_class"])
    is_archived = found.is_remote and row["archive"] is not None
    row["archive"] = row["archive"] | {"read_through": found.read_through} if is_archived else None


def stays_on_drives(bucket: BucketView, row: Row) -> bool:
    """Whether this cell's tier of that name would make a readable version unreadable."""
    found = bucket.storage_class(row["storage_class"])
    if not found.is_remote or "archive" not in row:  # cells of 0.3.0 do not say
        return False
    return row["archive"] is None or (row["archive"]["read_through"] and not found.read_through)


def require_same_tier(bucket: BucketView, row: Row) -> None:
    """A move must not empty an archive onto drives. S3's own classes are labels until mapped."""
    name = row["storage_class"]
    if row.get("archive", True) is None:
        return
    if not bucket.storage_class(name).is_remote:
        raise InvalidRequest(f"That cell has no remote tier {name}. Add that first.")
    if stays_on_drives(bucket, row):
        raise InvalidRequest(f"That cell's tier {name} does not read through, as this one's does.")


def tiering_of(bucket: BucketView, row: Row) -> dict[str, Any]:
    """The column `tiering` of a new version, if it has any."""
    if stays_on_drives(bucket, row) or not tiering_of_new(bucket, row["storage_class"]):
        return {}
    state = Tiering(target=row["storage_class"], restored_until=restored_until(row))
    return {"tiering": state.to_json()}


def restored_until(row: Row) -> int | None:
    until: int | None = (row.get("archive") or {}).get("restored_until")
    return until if until and until > clock.now().timestamp() else None


async def follow_restore(store: Store, found: Found, until: int) -> None:
    """Restore an archived version for at least as long as its home has."""
    state = found.version.tiering if found.version else Tiering()
    if (state.copy or state.target) and (state.restored_until or 0) < until:
        days = math.ceil((until - clock.now().timestamp()) / config().lifecycle.day_s)
        with suppress(RestoreAlreadyInProgress):
            await restore.queue(store, found, min(max(days, 1), restore.MAX_DAYS))
