"""The owners of listed objects and uploads, where they are not the bucket's."""

from __future__ import annotations

from collections.abc import Sequence

from buckets.configuration.access import ENFORCED
from buckets.values import BucketView
from objects.access.ownership import owner_of_new
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING

# A tenant's canonical id and display name.
Owner = tuple[str, str]

_ANY_FOREIGN = """
    SELECT 1 FROM version
     WHERE bucket_id = %s AND key BETWEEN %s AND %s AND owner_id IS NOT NULL LIMIT 1
"""
_OF_VERSIONS = """
    SELECT v.key, v.id, v.is_null, v.is_latest, t.canonical_id, t.display_name
      FROM version v, LATERAL (SELECT * FROM tenant WHERE id = v.owner_id OFFSET 0) t
     WHERE same(v.bucket_id, %s) AND v.key = ANY (%s) AND v.owner_id IS NOT NULL
"""
_OF_UPLOADS = """
    SELECT u.id, u.owner_id, u.acl, t.canonical_id, t.display_name
      FROM unnest(%s::uuid[]) AS wanted, LATERAL upload_by_id(wanted) u,
           LATERAL (SELECT * FROM tenant WHERE id = u.owner_id OFFSET 0) t
"""


async def of_versions(
    store: Store, bucket: BucketView, keys: Sequence[str]
) -> dict[tuple[str, str | None], Owner]:
    """By key and version id; a current version also under the id None. `keys` are sorted."""
    if not keys or bucket.configuration.ownership == ENFORCED:
        return {}
    if not await store.lanes.fetch(LISTING, _ANY_FOREIGN, (bucket.id, keys[0], keys[-1])):
        return {}
    owners: dict[tuple[str, str | None], Owner] = {}
    rows = await store.lanes.fetch(LISTING, _OF_VERSIONS, (bucket.id, list(keys)))
    for key, version_id, is_null, is_latest, canonical_id, name in rows:
        owners[key, wire.NULL if is_null else version_id.hex] = (canonical_id, name)
        if is_latest:
            owners[key, None] = (canonical_id, name)
    return owners


async def of_uploads(
    store: Store, bucket: BucketView, upload_ids: Sequence[str]
) -> dict[str, tuple[Owner, Owner]]:
    """The initiator of each upload, and the owner of the object that it will become."""
    default = (bucket.canonical_id, bucket.display_name)
    owners = dict.fromkeys(upload_ids, (default, default))
    rows = await store.lanes.fetch(LISTING, _OF_UPLOADS, (list(map(wire.upload_id, upload_ids)),))
    for upload_id, writer, acl, canonical_id, name in rows:
        initiator = (canonical_id, name)
        owners[upload_id.hex] = (
            initiator,
            initiator if owner_of_new(bucket, writer, acl) else default,
        )
    return owners
