"""Deleting the files of a table that has been dropped."""

from __future__ import annotations

import logging
from typing import NamedTuple
from uuid import UUID

from objects.engine.paging import after_prefix
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import InternalError, InvalidRequest, StoreError
from objstore_features.iceberg import locations, manifests, staging
from objstore_features.iceberg.files import Files, Json
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse

log = logging.getLogger(__name__)

_CURRENT = "FROM version WHERE same(bucket_id, %s) AND is_latest AND NOT is_marker"
# A time has whole seconds. An id begins with the millisecond at which it was made.
_OLDEST_METADATA = f"""
SELECT key, last_modified, coalesce(source_id, id) {_CURRENT}
   AND key > %s AND key < %s AND key LIKE '%%.metadata.json' ORDER BY 2, 3 LIMIT 10
"""
_WRITTEN_SINCE = f"""
SELECT key {_CURRENT} AND key = ANY (%s) AND last_modified >= %s AND coalesce(source_id, id) >= %s
"""


class _Start(NamedTuple):
    """The oldest of a table's metadata files in one location."""

    time: object
    version: UUID
    has_snapshots: bool


async def delete_files(warehouse: Warehouse, entry: Entry, metadata: Json) -> None:
    """Delete all that is in the table's locations, if the table is their recorded owner.

    Otherwise delete only from its data and metadata folders: what has come since its oldest
    metadata file there, and the older files that it uses, unless it was empty at that time.
    """
    files, prefix = warehouse.files(entry), entry.prefixes[0]
    unowned = () if entry.owner else entry.prefixes
    try:
        starts = {one: await _first_metadata(warehouse, files, metadata, one) for one in unowned}
        used: set[str] = set()
        older = [one for one, start in starts.items() if start is None or start.has_snapshots]
        if older:
            used = await manifests.used_keys(files, metadata, metadata.get("snapshots") or ())
        for prefix in entry.prefixes:
            named = used if prefix in older else set()
            await _empty(warehouse, entry, metadata, prefix, starts.get(prefix), named)
    except StoreError as error:
        message = f"The table was dropped, but files remain in {prefix}: {error.message}"
        raise InternalError(message) from error


async def _empty(
    warehouse: Warehouse,
    entry: Entry,
    metadata: Json,
    prefix: str,
    since: _Start | None,
    used: set[str],
) -> None:
    store, bucket = warehouse.store, warehouse.bucket
    files, after, kept = warehouse.files(entry), "", 0
    folders = locations.file_folders(bucket.name, metadata, prefix)
    while keys := await files.keys(prefix, after):
        warehouse = await Warehouse.open(store, warehouse.who, bucket.name)
        if locations.is_shared(warehouse, prefix) or staging.overlapping(warehouse, prefix):
            raise InvalidRequest("Another table has taken the location.")
        files, found = warehouse.files(entry), used.intersection(keys)
        if since:
            values = (bucket.id, keys, since.time, since.version)
            found.update(key for (key,) in await store.lanes.fetch(LISTING, _WRITTEN_SINCE, values))
        own = keys if entry.owner else sorted(key for key in found if key.startswith(folders))
        if own:
            await files.delete(own)
        after, kept = keys[-1], kept + len(keys) - len(own)
    if kept:
        details = {"bucket": bucket.name, "prefix": prefix, "objects": kept}
        log.warning("A purge kept objects that may not be the Iceberg table's", extra=details)


async def _first_metadata(
    warehouse: Warehouse, files: Files, metadata: Json, prefix: str
) -> _Start | None:
    bounds = (warehouse.bucket.id, prefix, after_prefix(prefix))
    for key, time, version in await warehouse.store.lanes.fetch(LISTING, _OLDEST_METADATA, bounds):
        found = await files.read_earlier_metadata(key)
        if found and found.get("table-uuid") == metadata.get("table-uuid"):
            return _Start(time, version, bool(found.get("snapshots")))
    return None
