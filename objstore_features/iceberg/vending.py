"""The credentials that clients get for a table's files, and their renewal."""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from objects.access.requester import Requester
from objects.store import Store
from objstore_core.base.errors import NoSuchTable
from objstore_core.tenants.table_credentials import TableCredentials
from objstore_features.iceberg import locations
from objstore_features.iceberg.names import Name, dotted
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse

# A session token names its locations, and has to fit into a request's headers.
MAX_SCOPE_BYTES = 2400


class Grant(NamedTuple):
    prefixes: tuple[str, ...]
    keys: TableCredentials


def grants(warehouse: Warehouse, name: Name, entry: Entry) -> list[Grant]:
    """One, unless the table has dozens of locations. Readers and conflict copies cannot write."""
    may_write = name == entry.name and warehouse.may("PutTableData", entry)
    return [
        Grant(some, warehouse.credentials(replace(entry, prefixes=some), is_writable=may_write))
        for some in _scopes(entry.prefixes)
    ]


async def renew(
    store: Store, who: Requester, bucket: str, name: Name, prefix: str | None
) -> tuple[Warehouse, Grant]:
    """For the table that has the location `prefix`, whatever its name is by now, or else `name`.

    The table may be staged. The caller's rights to its present name decide.
    """
    warehouse = await Warehouse.open(store, who, bucket)
    staged = [(one.name, one) for one in reversed(warehouse.state.reservations())]
    found = [
        (shown, one)
        for shown, one in (*warehouse.state.relations.items(), *staged)
        if one.kind == "table" and (prefix in one.prefixes if prefix else shown == name)
    ]
    for shown, entry in sorted(found, key=lambda pair: pair[0] != name):
        actions = ("GetTableData", "CreateTable") if entry.is_staged else ("GetTableData",)
        if shown == name:
            warehouse.require(entry, *actions)
        if all(warehouse.may(action, entry) for action in actions):
            if entry.is_staged:
                locations.require_reserved(warehouse, entry)
            issued = grants(warehouse, shown, entry)
            return warehouse, next((one for one in issued if prefix in one.prefixes), issued[0])
    warehouse.require(Entry("table", name), "GetTableData")
    raise NoSuchTable(f"Table does not exist: {dotted(name)}")


def _scopes(prefixes: tuple[str, ...]) -> list[tuple[str, ...]]:
    scopes: list[tuple[str, ...]] = [()]
    for prefix in prefixes:
        if len('","'.join((*scopes[-1], prefix)).encode()) > MAX_SCOPE_BYTES:
            scopes.append(())
        scopes[-1] += (prefix,)
    return scopes
