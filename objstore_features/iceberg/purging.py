"""Deleting the files of a table that has been dropped."""

from __future__ import annotations

import logging
from uuid import UUID

from objects.engine.paging import after_prefix
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import InvalidRequest
from objstore_features.iceberg import locations, staging
from objstore_features.iceberg.files import Files, Json
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse

log = logging.getLogger(__name__)

_CURRENT = "FROM version WHERE bucket_id = %s AND is_latest AND NOT is_marker"
# A time has whole seconds. An id begins with the millisecond at which it was made.
_OLDEST_METADATA = f"""
SELECT key, last_modified, coalesce(source_id, id) {_CURRENT}
   AND key > %s AND key < %s AND key LIKE '%%.metadata.json' ORDER BY 2, 3 LIMIT 10
"""
_WRITTEN_SINCE = f"""
SELECT key {_CURRENT} AND key = ANY (%s) AND last_modified >= %s AND coalesce(source_id, id) >= %s
"""


async def empty(warehouse: Warehouse, entry: Entry, metadata: Json, prefix: str) -> None:
    """Delete all that is in one of the table's locations, if the table is its recorded owner.

    Otherwise delete only what has come into its data and metadata folders since it existed.
    """
    store, bucket = warehouse.store, warehouse.bucket
    files, after, kept = warehouse.files(entry), "", 0
    since = None if entry.owner else await _first_metadata(warehouse, files, metadata, prefix)
    folders = locations.file_folders(bucket.name, metadata, prefix)
    while keys := await files.keys(prefix, after):
        warehouse = await Warehouse.open(store, warehouse.who, bucket.name)
        if locations.is_shared(warehouse, prefix) or staging.overlapping(warehouse, prefix):
            raise InvalidRequest("Another table has taken the location.")
        files, own = warehouse.files(entry), keys if entry.owner else []
        if since:
            rows = await store.lanes.fetch(LISTING, _WRITTEN_SINCE, (bucket.id, keys, *since))
            own = [key for (key,) in rows if key.startswith(folders)]
        if own:
            await files.delete(own)
        after, kept = keys[-1], kept + len(keys) - len(own)
    if kept:
        details = {"bucket": bucket.name, "prefix": prefix, "objects": kept}
        log.warning("A purge kept objects that may not be the Iceberg table's", extra=details)


async def _first_metadata(
    warehouse: Warehouse, files: Files, metadata: Json, prefix: str
) -> tuple[object, UUID] | None:
    bounds = (warehouse.bucket.id, prefix, after_prefix(prefix))
    for key, time, version in await warehouse.store.lanes.fetch(LISTING, _OLDEST_METADATA, bounds):
        found = await files.read_earlier_metadata(key)
        if found and found.get("table-uuid") == metadata.get("table-uuid"):
            return time, version
    return None
