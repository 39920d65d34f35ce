"""The services that create, register and change tables and views."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple
from uuid import uuid4

import orjson
from msgspec.structs import replace
from pyiceberg import exceptions

from objects.access.requester import Requester
from objects.store import Store
from objstore_core.base.errors import AlreadyExists, CommitFailed, InvalidArgument, InvalidRequest
from objstore_features.iceberg import (
    locations,
    mending,
    names,
    staging,
    table_metadata,
    view_metadata,
)
from objstore_features.iceberg.files import Files, Json
from objstore_features.iceberg.names import Name, dotted
from objstore_features.iceberg.relations import READ_WRITE, Loaded
from objstore_features.iceberg.state import Entry, Kind
from objstore_features.iceberg.warehouse import Warehouse, change

MAX_TABLES = 100
MAX_UPDATES = 10_000
_FORMATS = {"table": table_metadata, "view": view_metadata}
_FILE_NUMBER = re.compile(r"/v?([0-9]{1,9})[-.][^/]*$")


class Commit(NamedTuple):
    name: Name
    requirements: list[Json]
    updates: list[Json]


async def create(
    store: Store, who: Requester, bucket: str, kind: Kind, name: Name, request: Json, *, stage: bool
) -> Loaded:
    """A staged table gets its location now, and its name from a commit with `assert-create`."""

    async def edit(warehouse: Warehouse) -> Loaded:
        warehouse.require_free(kind, name)
        location = request.get("location") or locations.default_for(warehouse, name)
        metadata = await _compute(_FORMATS[kind].create, request, location)
        entry = await locations.place(warehouse, Entry(kind, name), metadata)
        warehouse.require(entry, *READ_WRITE)
        if stage:
            warehouse.added.append(entry)
        else:
            entry = await _write(warehouse, entry, metadata)
        return Loaded(warehouse, name, entry, metadata)

    return await change(store, who, bucket, edit)


async def register(
    store: Store,
    who: Requester,
    bucket: str,
    kind: Kind,
    name: Name,
    location: str,
    *,
    overwrite: bool,
) -> Loaded:
    """The caller needs its own access to the metadata file, which must be in the bucket."""

    async def edit(warehouse: Warehouse) -> Loaded:
        entry = Entry(kind, name)
        if overwrite and name in warehouse.state.relations:
            entry = _writable(warehouse, kind, name, "DeleteTable")
            warehouse.removed.append(entry)
        else:
            warehouse.require_free(kind, name)
        key = names.key_of(bucket, location)
        stored = await Files(store, who, bucket).read_metadata(key)
        checked = await _compute(_FORMATS[kind].check, stored)
        placed = replace(await locations.place(warehouse, entry, checked), metadata=key)
        if not key.startswith(placed.prefixes):
            raise InvalidArgument(f"The metadata file is outside the location of its {kind}.")
        if placed.prefixes[0] not in entry.prefixes and entry.prefixes:
            placed = replace(placed, is_exclusive=False)  # the replaced table's files stay
        warehouse.require(placed, *READ_WRITE)
        _add(warehouse, replace(placed, is_sound=False))
        return Loaded(warehouse, name, placed, checked)

    return await change(store, who, bucket, edit)


async def commit(
    store: Store, who: Requester, bucket: str, kind: Kind, commits: Sequence[Commit]
) -> list[Loaded]:
    """All of them or none. `CommitFailed` if a requirement does not hold."""
    if not 0 < len({one.name for one in commits}) == len(commits) <= MAX_TABLES:
        raise InvalidArgument(f"A transaction changes 1 to {MAX_TABLES} different tables.")
    if sum(len(one.updates) + len(one.requirements) for one in commits) > MAX_UPDATES:
        raise InvalidArgument(f"A commit has at most {MAX_UPDATES:,} updates and requirements.")

    async def edit(warehouse: Warehouse) -> list[tuple[Loaded, list[str]]]:
        return [await _prepare(warehouse, kind, one) for one in commits]

    results = await change(store, who, bucket, edit)
    for loaded, unused in results:
        if unused:
            await loaded.warehouse.files(loaded.entry).discard(unused)
    return [loaded for loaded, _ in results]


async def _prepare(warehouse: Warehouse, kind: Kind, wanted: Commit) -> tuple[Loaded, list[str]]:
    """Also returns the metadata files to delete after the commit."""
    name, requirements, updates = wanted
    if kind == "table" and any(one.get("type") == "assert-create" for one in requirements):
        return await _create_staged(warehouse, wanted), []
    entry = _writable(warehouse, kind, name)
    expires = any(one.get("action") == "remove-snapshots" for one in updates)
    if expires and warehouse.state.is_in_conflict(entry):
        raise InvalidRequest(
            f"Expiring snapshots of {dotted(name)} would delete files of its conflict copy. Drop"
            " one of the two first."
        )
    files = warehouse.files(entry)
    base = await files.read_metadata(entry.metadata)
    location = names.uri(warehouse.bucket.name, entry.metadata)
    arguments: list[object] = [base, location, requirements, updates]
    metadata = await _compute(_FORMATS[kind].update, *arguments)
    # The repair reads many files, so it waits for a commit that is valid.
    if kind == "table" and not entry.is_sound:
        repaired, is_complete = await mending.examine(files, base)
        entry = replace(entry, is_sound=is_complete)
        if repaired is not None:
            metadata = await _compute(table_metadata.update, *arguments, repaired)
    if metadata == base:
        return Loaded(warehouse, name, entry, metadata), []
    placed = await locations.place(warehouse, entry, metadata, base)
    written = await _write(warehouse, placed, metadata)
    warehouse.removed.append(entry)
    unused = _unused_metadata(warehouse.bucket.name, base, metadata)
    in_use = {one.metadata for one in warehouse.state.entries} if unused else set()
    unused = [key for key in unused if key not in in_use]
    return Loaded(warehouse, name, written, metadata), unused


async def _create_staged(warehouse: Warehouse, wanted: Commit) -> Loaded:
    """A table without a reservation claims its location now."""
    name, requirements, updates = wanted
    try:
        warehouse.require_free("table", name)
    except AlreadyExists as error:
        raise CommitFailed(f"Requirement failed: {error.message}") from None
    entry = Entry("table", name)
    warehouse.require(entry, *READ_WRITE)
    reserved = staging.find(warehouse, name, updates)
    # A merge of two histories, or this transaction, can have put a table there meanwhile.
    if reserved and not locations.is_shared(warehouse, reserved.prefixes[0]):
        locations.require_reserved(warehouse, reserved)
        entry, location = reserved, names.uri(warehouse.bucket.name, reserved.prefixes[0])
        updates = [{"action": "assign-uuid", "uuid": reserved.owner}, *updates]
    else:
        location = locations.default_for(warehouse, name)
    metadata = await _compute(table_metadata.update, None, location, requirements, updates)
    written = await _write(warehouse, await locations.place(warehouse, entry, metadata), metadata)
    return Loaded(warehouse, name, written, metadata)


def _writable(warehouse: Warehouse, kind: Kind, name: Name, *more: str) -> Entry:
    entry = warehouse.find(kind, name, *READ_WRITE, *more)
    if entry.name != name:
        raise InvalidRequest(f"{dotted(name)} is a conflict copy, which can be read or dropped.")
    return entry


async def _write(warehouse: Warehouse, entry: Entry, metadata: Json) -> Entry:
    previous, folder = _FILE_NUMBER.search(entry.metadata), f"{entry.prefixes[0]}metadata/"
    if path := metadata["properties"].get("write.metadata.path"):
        folder = names.prefix_of(warehouse.bucket.name, path)
    number = int(previous[1]) + 1 if previous else 0
    key = f"{folder}{number:05d}-{uuid4()}.metadata.json"
    is_new_table = entry.kind == "table" and not entry.metadata
    entry = replace(entry, metadata=key, is_sound=entry.is_sound or is_new_table)
    await warehouse.files(entry).write_metadata(entry.metadata, metadata)
    warehouse.written.append(entry)
    _add(warehouse, entry)
    return entry


def _add(warehouse: Warehouse, entry: Entry) -> None:
    """Reservations of its locations end."""
    warehouse.added.append(entry)
    for prefix in entry.prefixes:
        warehouse.removed += staging.overlapping(warehouse, prefix)


def _unused_metadata(bucket: str, base: Json, metadata: Json) -> list[str]:
    setting = metadata["properties"].get("write.metadata.delete-after-commit.enabled", "")
    if setting.lower() != "true" or "metadata-log" not in metadata:
        return []
    before, after = (
        {one["metadata-file"] for one in side.get("metadata-log", ())} for side in (base, metadata)
    )
    start = names.uri(bucket, "")
    return [
        location.removeprefix(start)
        for location in before - after
        if location.startswith(start) and location.endswith(".metadata.json")
    ]


async def _compute(function: Callable[..., Json], *arguments: Any) -> Json:
    """Run a pure function of a client's documents on a thread."""
    try:
        # It gets copies, because an edit can run again.
        return await asyncio.to_thread(lambda: function(*orjson.loads(orjson.dumps(arguments))))
    except exceptions.CommitFailedException as error:
        raise CommitFailed(str(error)[:500]) from None
    except KeyError as error:
        problem = f"{error} is missing"
    except Exception as error:  # malformed input can raise many kinds
        problem = str(error)
    raise InvalidArgument(f"Invalid metadata: {problem[:500]}")
