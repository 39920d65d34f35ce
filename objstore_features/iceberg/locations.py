"""Where a table may keep its files. Its users get access to all that is there."""

from __future__ import annotations

import re
from contextlib import suppress
from uuid import uuid4

from msgspec.structs import replace

from objects.access.evaluator import evaluate
from objects.engine.paging import after_prefix
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_features.iceberg import names, replacing, staging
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
# The prefixes that have an object whose key does not match a pattern.
_OCCUPIED = """
SELECT prefix FROM unnest(%s::text[], %s::text[]) AS p (prefix, after), LATERAL (
    SELECT FROM version WHERE bucket_id = %s AND is_latest AND NOT is_marker
       AND key > prefix AND key < after AND key NOT LIKE %s LIMIT 1) found
"""
# What Trino appends to the location of a namespace.
_NAME_AND_UUID = r"[^/]+-[0-9a-f]{32}/"


def default_for(warehouse: Warehouse, name: Name) -> str:
    """A new location, as a URI."""
    home = _home(warehouse, name)
    prefix = names.unique_below(home)
    # A table that has since been renamed, or was only staged, may have chosen the whole folder.
    if is_shared(warehouse, prefix) or staging.overlapping(warehouse, prefix):
        prefix = f"{home[:-1]}-{uuid4().hex}/"
    return names.uri(warehouse.bucket.name, prefix)


def of_namespace(warehouse: Warehouse, name: Name) -> str:
    """Its `location` property, or else its folder in that of its parent, as a URI."""
    chosen = warehouse.state.namespaces.get(name, {}).get("location")
    return chosen or names.uri(warehouse.bucket.name, _home(warehouse, name))


async def place(
    warehouse: Warehouse, entry: Entry, metadata: Json, base: Json | None = None
) -> Entry:
    """The entry at the metadata's location, if the caller may put it there.

    `base` is the metadata before a commit.
    """
    bucket = warehouse.bucket.name
    prefix = names.prefix_of(bucket, metadata["location"])
    if len(prefix.encode()) > names.MAX_LOCATION_BYTES:
        raise InvalidArgument(f"A location has at most {names.MAX_LOCATION_BYTES} bytes.")
    named = _named_paths(metadata)
    used = [names.prefix_of(bucket, location) for location in named]
    if entry.owner or not entry.prefixes:
        entry = replace(entry, owner=metadata.get(f"{entry.kind}-uuid", "").lower())
    if prefix not in entry.prefixes:
        is_exclusive = await _claim(warehouse, entry, prefix)
        if base and entry.is_exclusive and not is_exclusive:
            is_exclusive = await replacing.accounts_for(warehouse, entry, base, metadata)
        entry = replace(entry, is_exclusive=entry.is_exclusive and is_exclusive)
    if entry.prefixes[:1] != (prefix,):
        former = await _still_needed(warehouse, entry, metadata, used) if entry.prefixes else []
        entry = replace(entry, prefixes=tuple(dict.fromkeys((prefix, *former))))
    for location, key in zip(named, used, strict=True):
        if not key.startswith(entry.prefixes):
            raise InvalidArgument(f"{location[:200]} is outside the location of the {entry.kind}.")
    return entry


def file_folders(bucket: str, metadata: Json, prefix: str) -> tuple[str, ...]:
    """The prefixes to which engines write for a table in the location `prefix`."""
    folders = [f"{prefix}data/", f"{prefix}metadata/"]
    for path in _property_paths(metadata):
        with suppress(InvalidArgument):
            folders.append(names.prefix_of(bucket, path))
    return tuple(folders)


def require_own(warehouse: Warehouse, prefix: str) -> None:
    """Whoever chooses a location must be able to use it without the catalog."""
    key = names.unique_below(prefix) + "file"
    for operation in ("ListObjects", "GetObject", "PutObject", "DeleteObject"):
        if not evaluate(warehouse.request(operation, key)).allowed:
            raise AccessDenied(
                f"To choose the location {prefix}, you need S3's rights to list, read, write and"
                " delete there."
            )


def require_reserved(warehouse: Warehouse, reservation: Entry) -> None:
    """Files that were there before a staged table are open only to those who could choose them."""
    if not reservation.is_exclusive:
        require_own(warehouse, reservation.prefixes[0])


def is_shared(warehouse: Warehouse, prefix: str, entry: Entry | None = None) -> bool:
    """Whether the prefix overlaps a location of any table or view but `entry`."""
    own = entry and entry.identity
    others = [one for one in warehouse.state.entries if one.identity != own] + warehouse.added
    return names.overlaps(prefix, (other for one in others for other in one.prefixes))


def _property_paths(metadata: Json) -> list[str]:
    properties = metadata.get("properties") or {}
    return [properties[name] for name in _PATH_PROPERTIES if name in properties]


def _named_paths(metadata: Json) -> list[str]:
    named = _property_paths(metadata)
    for part, path in _FILE_LISTS.items():
        for one in metadata.get(part, ()):
            named += [one[path]] if path in one else one.get("manifests", [])
    return named


async def _claim(warehouse: Warehouse, entry: Entry, prefix: str) -> bool:
    """Returns whether all that is there will be the table's."""
    is_empty = not await _occupied(warehouse, [prefix])
    is_reserved = any(one.name != entry.name for one in staging.overlapping(warehouse, prefix))
    if is_reserved or not (is_empty and _is_generated(warehouse, entry.name, prefix)):
        require_own(warehouse, prefix)
    if is_shared(warehouse, prefix, entry):
        raise InvalidArgument(f"The location {prefix} overlaps that of another table or view.")
    staging.take_over(warehouse, entry.name, prefix)
    return is_empty or prefix.startswith(entry.prefixes)


def _is_generated(warehouse: Warehouse, name: Name, prefix: str) -> bool:
    """Whether the right to create the table is enough for this location, as long as it is empty."""
    home = _home(warehouse, name)
    beside_home = re.escape(home.removesuffix(names.folder(name[-1:]))) + _NAME_AND_UUID
    return names.parent_of_unique(prefix) == home or bool(re.fullmatch(beside_home, prefix))


async def _still_needed(
    warehouse: Warehouse, entry: Entry, metadata: Json, used: list[str]
) -> list[str]:
    """The locations to keep after a move. Those with data come first, to share a credential."""
    last, *older = entry.prefixes  # writers that have not seen the move still use the last one
    with_data = await _occupied(warehouse, older, ignored="%.metadata.json")
    logged = [one["metadata-file"].split("/", 3)[-1] for one in metadata.get("metadata-log", ())]
    folders = {key[:-1].rpartition("/")[0] + "/" for key in (*used, *logged)}
    folders.update(set(used).intersection(older))
    in_use = [one for one in older if any(folder.startswith(one) for folder in folders)]
    return [last, *(one for one in older if one in with_data), *in_use]


async def _occupied(warehouse: Warehouse, prefixes: list[str], ignored: str = "") -> set[str]:
    values = (prefixes, [after_prefix(one) for one in prefixes], warehouse.bucket.id, ignored)
    return {row[0] for row in await warehouse.store.lanes.fetch(LISTING, _OCCUPIED, values)}


def _home(warehouse: Warehouse, name: Name) -> str:
    for length in range(len(name) - 1, 0, -1):
        if location := warehouse.state.namespaces.get(name[:length], {}).get("location"):
            return names.prefix_of(warehouse.bucket.name, location) + names.folder(name[length:])
    return names.folder(name)
