"""Whose files are in the new location of a replaced table.

For CREATE OR REPLACE, Trino writes into a new folder and names it only in the commit. The catalog
therefore never sees that folder empty, and the commit has to account for what is there.
"""

from __future__ import annotations

from uuid import UUID

from msgspec.structs import replace

from objects.engine.paging import after_prefix
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import StoreError
from objstore_features.iceberg import manifests, names
from objstore_features.iceberg.spec.shapes import Json
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse

# A version's id begins with the millisecond at which it was made.
_CONTENTS = """
SELECT key, coalesce(source_id, id) >= %s FROM version
 WHERE same(bucket_id, %s) AND is_latest AND NOT is_marker AND key > %s AND key < %s LIMIT %s
"""


async def accounts_for(warehouse: Warehouse, entry: Entry, base: Json, metadata: Json) -> bool:
    """Whether the commit's snapshots name every object in the new location.

    The objects must also be newer than the table, because a snapshot can import existing files.
    """
    bucket = warehouse.bucket
    prefix = names.prefix_of(bucket.name, metadata["location"])
    earlier = {one["snapshot-id"] for one in base.get("snapshots") or ()}
    added = [one for one in metadata.get("snapshots", ()) if one["snapshot-id"] not in earlier]
    if not added:
        return False
    files = warehouse.files(replace(entry, prefixes=(prefix, *entry.prefixes)))
    try:
        used = await manifests.used_keys(files, metadata, added)
    except StoreError as error:
        if error.public.status >= 500:
            raise
        return False
    log = base.get("metadata-log")
    since = UUID(int=(log[0]["timestamp-ms"] if log else base["last-updated-ms"]) % 2**48 << 80)
    values = (since, bucket.id, prefix, after_prefix(prefix), len(used) + 1)
    found = await warehouse.store.lanes.fetch(LISTING, _CONTENTS, values)
    return all(is_new and key in used for key, is_new in found)
