"""The restore status of listed versions."""

from __future__ import annotations

from collections.abc import Sequence

from buckets.values import BucketView
from objects.store import Store
from objects.values import wire
from objects.values.tier_state import Tiering
from objstore_core.base.db.pools import LISTING

_TIERED = """
    SELECT key, id, is_null, is_latest, tiering FROM version
     WHERE same(bucket_id, %s) AND key = ANY (%s) AND tiering IS NOT NULL
"""


async def of_versions(
    store: Store, bucket: BucketView, keys: Sequence[str]
) -> dict[tuple[str, str | None], Tiering]:
    """Those that are restored or being restored, by key and version id (None: the current one)."""
    restores: dict[tuple[str, str | None], Tiering] = {}
    rows = await store.lanes.fetch(LISTING, _TIERED, (bucket.id, list(keys))) if keys else []
    for key, version_id, is_null, is_latest, stored in rows:
        tiering = Tiering(**stored)
        if tiering.restore_header is not None:
            restores[key, wire.NULL if is_null else version_id.hex] = tiering
            if is_latest:
                restores[key, None] = tiering
    return restores
