"""The services that load, rename and drop a table or view. They need no PyIceberg."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from objects.access.requester import Requester
from objects.store import Store
from objstore_core.base.errors import InvalidRequest
from objstore_core.tenants.table_credentials import TableCredentials
from objstore_features.iceberg import locations, names, purging, vending
from objstore_features.iceberg.files import Json
from objstore_features.iceberg.names import Name, dotted
from objstore_features.iceberg.spec import history
from objstore_features.iceberg.state import Entry, Kind
from objstore_features.iceberg.warehouse import Warehouse, change

READ_WRITE = ("GetTableData", "PutTableData")


class Loaded(NamedTuple):
    """A table or view, under the name that was asked for."""

    warehouse: Warehouse
    name: Name
    entry: Entry
    metadata: Json

    def credentials(self) -> TableCredentials:
        """They are read-only for a reader, and for a conflict copy."""
        return vending.grants(self.warehouse, self.name, self.entry)[0].keys


async def require(store: Store, who: Requester, bucket: str, kind: Kind, name: Name) -> None:
    """Raise unless it exists and may be read."""
    (await Warehouse.open(store, who, bucket)).find(kind, name, "GetTableData")


async def load(store: Store, who: Requester, bucket: str, kind: Kind, name: Name) -> Loaded:
    """With its current metadata."""
    warehouse = await Warehouse.open(store, who, bucket)
    return await _loaded(warehouse, name, warehouse.find(kind, name, "GetTableData"))


async def rename(
    store: Store, who: Requester, bucket: str, kind: Kind, source: Name, target: Name
) -> None:
    """The files stay. It needs access to the data, which another name could otherwise give."""

    async def edit(warehouse: Warehouse) -> None:
        entry = warehouse.find(kind, source, "RenameTable", *READ_WRITE)
        if any(locations.is_shared(warehouse, one, entry) for one in entry.prefixes):
            raise InvalidRequest(f"Drop either {dotted(entry.name)} or its conflict copy first.")
        warehouse.require_free(kind, target)
        warehouse.removed.append(entry)
        warehouse.added.append(replace(entry, name=target))

    await change(store, who, bucket, edit)


async def drop(store: Store, who: Requester, bucket: str, kind: Kind, name: Name) -> None:
    """The files stay."""

    async def edit(warehouse: Warehouse) -> None:
        warehouse.removed.append(warehouse.find(kind, name, "DeleteTable"))

    await change(store, who, bucket, edit)


async def unregister(store: Store, who: Requester, bucket: str, name: Name) -> Loaded:
    """Drop a table, and return its last metadata for another catalog."""

    async def edit(warehouse: Warehouse) -> Loaded:
        warehouse.removed.append(warehouse.find("table", name, "DeleteTable", "GetTableData"))
        return await _loaded(warehouse, name, warehouse.removed[0])

    return await change(store, who, bucket, edit)


async def purge(store: Store, who: Requester, bucket: str, name: Name) -> None:
    """Drop a table, and then delete the files in its locations."""

    async def edit(warehouse: Warehouse) -> Loaded:
        entry = warehouse.find("table", name, "DeleteTable", *READ_WRITE)
        loaded = await _loaded(warehouse, name, entry)
        properties = loaded.metadata.get("properties") or {}
        is_shared = any(locations.is_shared(warehouse, one, entry) for one in entry.prefixes)
        is_kept = str(properties.get("gc.enabled")).lower() == "false"
        if is_shared or is_kept or not entry.is_exclusive:
            raise InvalidRequest(
                f"The location of {dotted(name)} may hold files that are used elsewhere. Drop the"
                " table without purging it."
            )
        await warehouse.files(entry).keys(entry.prefixes[0])  # refuses now, if it cannot list
        warehouse.removed.append(entry)
        return loaded

    warehouse, _, entry, metadata = await change(store, who, bucket, edit)
    await purging.delete_files(warehouse, entry, metadata)


async def _loaded(warehouse: Warehouse, name: Name, entry: Entry) -> Loaded:
    metadata = await warehouse.files(entry).read_metadata(entry.metadata)
    names.prefix_of(warehouse.bucket.name, metadata["location"])  # a copy of another bucket
    if entry.kind == "table" and not entry.is_sound:
        # Java must be able to load the table before its commit can repair it.
        with suppress(LookupError, TypeError):
            history.order_times(metadata, history.TOLERANCE_MS)
    return Loaded(warehouse, name, entry, metadata)
