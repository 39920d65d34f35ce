"""Where a table may keep its files. Its users get access to all that is there."""

from __future__ import annotations

from msgspec.structs import replace

from objects.access.evaluator import evaluate
from objects.engine.paging import after_prefix
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_features.iceberg import names
from objstore_features.iceberg.files import Json
from objstore_features.iceberg.names import Name
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse

_PATH_PROPERTIES = (
    "write.data.path",
    "write.metadata.path",
    "write.folder-storage.path",
    "write.object-storage.path",
)
_FILE_LISTS = {
    "snapshots": "manifest-list",
    "statistics": "statistics-path",
    "partition-statistics": "statistics-path",
}
_ANY_OBJECT = """
SELECT 1 FROM version WHERE bucket_id = %s AND is_latest AND NOT is_marker
   AND key > %s AND key < %s AND key LIKE %s LIMIT 1
"""


def default_for(warehouse: Warehouse, name: Name) -> str:
    """A new location, as a URI."""
    return names.uri(warehouse.bucket.name, names.unique_below(_home(warehouse, name)))


async def place(warehouse: Warehouse, entry: Entry, metadata: Json) -> Entry:
    """The entry at the metadata's location, if the caller may put it there."""
    bucket = warehouse.bucket.name
    prefix = names.prefix_of(bucket, metadata["location"])
    prefixes = tuple(dict.fromkeys((prefix, *entry.prefixes)))
    if len("".join(prefixes).encode()) > names.MAX_LOCATION_BYTES:
        raise InvalidArgument(
            f"A table's present and former locations have at most {names.MAX_LOCATION_BYTES} bytes."
        )
    if prefix not in entry.prefixes:
        is_exclusive = await _claim(warehouse, entry, prefix)
        entry = replace(entry, is_exclusive=entry.is_exclusive and is_exclusive)
    properties = metadata.get("properties", {})
    named = [properties[name] for name in _PATH_PROPERTIES if name in properties]
    named += [one[path] for part, path in _FILE_LISTS.items() for one in metadata.get(part, ())]
    for location in named:
        if not names.prefix_of(bucket, location).startswith(prefixes):
            raise InvalidArgument(f"{location[:200]} is outside the location of the {entry.kind}.")
    return replace(entry, prefixes=prefixes)


def require_own(warehouse: Warehouse, prefix: str) -> None:
    """Whoever chooses a location must be able to use it without the catalog."""
    key = names.unique_below(prefix) + "file"
    for operation in ("ListObjects", "GetObject", "PutObject", "DeleteObject"):
        if not evaluate(warehouse.request(operation, key)).allowed:
            raise AccessDenied(
                f"To choose the location {prefix}, you need S3's rights to list, read, write and"
                " delete there."
            )


def is_shared(warehouse: Warehouse, prefix: str, entry: Entry | None = None) -> bool:
    """Whether the prefix overlaps a location of any table or view but `entry`."""
    others = [one for one in (*warehouse.state.entries, *warehouse.added) if one is not entry]
    return names.overlaps(prefix, (other for one in others for other in one.prefixes))


async def _claim(warehouse: Warehouse, entry: Entry, prefix: str) -> bool:
    """Returns whether all that is there will be the table's."""
    parent = names.parent_of_unique(prefix)
    # A staged table has files already, but only a dropped one has metadata.
    if parent != _home(warehouse, entry.name) or await _has(warehouse, prefix, "%.metadata.json"):
        require_own(warehouse, prefix)
    if is_shared(warehouse, prefix, entry):
        raise InvalidArgument(f"The location {prefix} overlaps that of another table or view.")
    return parent is not None or not await _has(warehouse, prefix, "%")


async def _has(warehouse: Warehouse, prefix: str, pattern: str) -> bool:
    values = (warehouse.bucket.id, prefix, after_prefix(prefix), pattern)
    return await warehouse.store.lanes.fetch_one(LISTING, _ANY_OBJECT, values) is not None


def _home(warehouse: Warehouse, name: Name) -> str:
    for length in range(len(name) - 1, 0, -1):
        if location := warehouse.namespace(name[:length]).get("location"):
            return names.prefix_of(warehouse.bucket.name, location) + names.folder(name[length:])
    return names.folder(name)
