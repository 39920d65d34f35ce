"""The services for namespaces, and the listings. A listing shows what its caller may know of."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import orjson

from objects.access.requester import Requester
from objects.access.screening import is_member
from objects.store import Store
from objstore_core.base.errors import (
    AlreadyExists,
    InvalidArgument,
    NamespaceNotEmpty,
    UnprocessableEntity,
)
from objstore_features.iceberg import locations, names
from objstore_features.iceberg.names import Name, dotted
from objstore_features.iceberg.state import Entry, Kind
from objstore_features.iceberg.warehouse import Warehouse, change

MAX_PROPERTIES_BYTES = 8 << 10


async def connect(store: Store, who: Requester, bucket: str) -> Warehouse:
    """Raise unless the bucket is a warehouse of the caller's tenant, or shares something."""
    warehouse = await Warehouse.open(store, who, bucket)
    if not is_member(warehouse.found):
        await asyncio.to_thread(_require_visible, warehouse, (), "ListNamespaces")
    return warehouse


async def create(
    store: Store, who: Requester, bucket: str, name: Name, properties: dict[str, str]
) -> dict[str, str]:
    """Returns the properties. Missing parents exist for as long as they have contents."""

    async def edit(warehouse: Warehouse) -> dict[str, str]:
        warehouse.require(_entry(names.check(name)), "CreateNamespace")
        if name in warehouse.state.namespaces:
            raise AlreadyExists(f"Namespace already exists: {dotted(name)}")
        _put(warehouse, name, properties)
        return _with_location(warehouse, name, properties)

    return await change(store, who, bucket, edit)


async def load(store: Store, who: Requester, bucket: str, name: Name) -> dict[str, str]:
    """The properties, which are empty for a caller who may only use something inside."""
    warehouse = await Warehouse.open(store, who, bucket)
    await asyncio.to_thread(_require_visible, warehouse, name, "GetNamespace")
    if not warehouse.may("GetNamespace", _entry(name)):
        return {}
    return _with_location(warehouse, name, warehouse.namespace(name))


async def update(
    store: Store,
    who: Requester,
    bucket: str,
    name: Name,
    updates: dict[str, str],
    removals: Sequence[str],
) -> dict[str, list[str]]:
    """Returns the names of the properties that were `updated`, `removed` and `missing`."""
    unwanted = set(removals)
    if unwanted & updates.keys():
        raise UnprocessableEntity()

    async def edit(warehouse: Warehouse) -> dict[str, list[str]]:
        warehouse.require(_entry(name), "CreateNamespace")
        before = warehouse.namespace(name)
        _put(warehouse, name, {key: before[key] for key in before if key not in unwanted} | updates)
        removed, missing = sorted(unwanted & before.keys()), sorted(unwanted - before.keys())
        return {"updated": list(updates), "removed": removed, "missing": missing}

    return await change(store, who, bucket, edit)


async def drop(store: Store, who: Requester, bucket: str, name: Name) -> None:
    """It must be empty."""

    async def edit(warehouse: Warehouse) -> None:
        warehouse.require(_entry(name), "DeleteNamespace")
        warehouse.namespace(name)
        if _contents(warehouse, name):
            raise NamespaceNotEmpty(f"Namespace {dotted(name)} is not empty.")
        warehouse.removed += _stored(warehouse, name)

    await change(store, who, bucket, edit)


async def children(
    store: Store, who: Requester, bucket: str, kind: Kind, parent: Name
) -> list[Name]:
    """The sorted names of one kind in a namespace. The empty name is the top level."""
    warehouse = await Warehouse.open(store, who, bucket)
    return await asyncio.to_thread(_children, warehouse, kind, parent)


def is_listed(warehouse: Warehouse, entry: Entry) -> bool:
    """Whether the caller may know that it exists."""
    if entry.kind == "namespace":
        return warehouse.may("GetNamespace", entry) or warehouse.may("ListTables", entry)
    parent = _entry(entry.name[:-1])
    return warehouse.may("ListTables", parent) or warehouse.may("GetTableData", entry)


def _children(warehouse: Warehouse, kind: Kind, parent: Name) -> list[Name]:
    action = "ListNamespaces" if kind == "namespace" else "ListTables"
    if parent or not is_member(warehouse.found):
        _require_visible(warehouse, parent, action)
    sees_all, found = warehouse.may(action, _entry(parent)), set()
    if kind == "namespace":
        for entry in _contents(warehouse, parent):
            name = entry.name[: len(parent) + 1]
            is_new = name not in found and (entry.kind == kind or name != entry.name)
            if is_new and (sees_all or is_listed(warehouse, entry)):
                found.add(name)
    for name, entry in warehouse.state.relations.items():
        if (entry.kind, name[:-1]) == (kind, parent) and (sees_all or is_listed(warehouse, entry)):
            found.add(name)
    return sorted(found)


def _require_visible(warehouse: Warehouse, name: Name, action: str) -> None:
    known = (is_listed(warehouse, one) for one in (_entry(name), *_contents(warehouse, name)))
    if not any(known):
        warehouse.require(_entry(name), action)
    if name:
        warehouse.namespace(name)


def _with_location(warehouse: Warehouse, name: Name, properties: dict[str, str]) -> dict[str, str]:
    location = properties.get("location") or locations.of_namespace(warehouse, name)
    return properties | {"location": location}


def _put(warehouse: Warehouse, name: Name, properties: dict[str, str]) -> None:
    if len(orjson.dumps(properties)) > MAX_PROPERTIES_BYTES:
        limit = MAX_PROPERTIES_BYTES >> 10
        raise InvalidArgument(f"The properties of a namespace have at most {limit} KiB.")
    location = properties.get("location")
    if location and location != locations.of_namespace(warehouse, name):
        locations.require_own(warehouse, names.prefix_of(warehouse.bucket.name, location))
    warehouse.removed += _stored(warehouse, name)
    warehouse.added.append(Entry("namespace", name, properties))


def _contents(warehouse: Warehouse, name: Name) -> list[Entry]:
    return [one for one in warehouse.state.entries if one.name[:-1][: len(name)] == name]


def _stored(warehouse: Warehouse, name: Name) -> list[Entry]:
    return [one for one in warehouse.state.entries if (one.kind, one.name) == ("namespace", name)]


def _entry(name: Name) -> Entry:
    return Entry("namespace", name)
