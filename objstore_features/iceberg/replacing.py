"""Whose files are in the new location of a replaced table.

For CREATE OR REPLACE, Trino writes into a new folder and names it only in the commit. The catalog
therefore never sees that folder empty, and the commit has to account for what is there.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from objects.engine.paging import after_prefix
from objstore_core.base.db.pools import LISTING
from objstore_features.iceberg import names
from objstore_features.iceberg.spec.shapes import Json
from objstore_features.iceberg.warehouse import Warehouse

_COUNTS = ("added-data-files", "added-delete-files")
# A version's id begins with the millisecond at which it was made.
_CONTENTS = r"""
SELECT count(*) FILTER (WHERE NOT (key ^@ %(manifests)s AND key ~ '\.(avro|stats|puffin)$')),
       bool_and(coalesce(source_id, id) >= %(since)s AND key ^@ ANY (%(folders)s::text[])
                AND key NOT LIKE '%%.metadata.json')
  FROM version WHERE bucket_id = %(bucket)s AND is_latest AND NOT is_marker
   AND key > %(prefix)s AND key < %(after)s
"""


async def accounts_for(
    warehouse: Warehouse, base: Json, metadata: Json, folders: Sequence[str]
) -> bool:
    """Whether all objects in the new location were written for the commit's snapshots.

    They must be in the table's `folders`, newer than the table, and no more than the snapshots say
    they added. If those do not say, the objects must be newer than the table's last commit.
    """
    bucket = warehouse.bucket
    prefix = names.prefix_of(bucket.name, metadata["location"])
    earlier = {one["snapshot-id"] for one in base.get("snapshots") or ()}
    added = [
        one
        for one in metadata.get("snapshots", ())
        if one["snapshot-id"] not in earlier
        and one.get("manifest-list", "").startswith(f"{metadata['location']}/")
    ]
    if not added:
        return False
    counted, since_ms = _added_files(added), base["last-updated-ms"]
    if counted is not None and base.get("metadata-log"):
        since_ms = base["metadata-log"][0]["timestamp-ms"]
    values = {
        "bucket": bucket.id,
        "prefix": prefix,
        "after": after_prefix(prefix),
        "folders": list(folders),
        "manifests": names.key_of(bucket.name, added[0]["manifest-list"]).rpartition("/")[0] + "/",
        "since": UUID(int=since_ms % 2**48 << 80),
    }
    [(files, all_fit)] = await warehouse.store.lanes.fetch(LISTING, _CONTENTS, values)
    return bool(all_fit) and (counted is None or files <= counted)


def _added_files(snapshots: list[Json]) -> int | None:
    summaries = [one.get("summary", {}) for one in snapshots]
    if not any(name in one for one in summaries for name in (*_COUNTS, "total-data-files")):
        return None
    counts = [one.get(name, "") for one in summaries for name in _COUNTS]
    return sum(int(one[:18]) for one in counts if one.isdecimal())
