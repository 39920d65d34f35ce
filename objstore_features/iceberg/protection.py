"""Tells the guard of the object services where a warehouse's tables are."""

from __future__ import annotations

from buckets.configuration.iceberg import CATALOG_PREFIX
from buckets.values import BucketView
from objects.services.table_guard import Guard
from objects.store import Store
from objstore_features.iceberg import storage
from objstore_features.iceberg.names import dotted
from objstore_features.iceberg.state import State

_last: dict[tuple[object, ...], Guard] = {}


async def guard_of(store: Store, bucket: BucketView) -> Guard:
    """A batch asks for each of its items, so the last result is kept while the catalog stays."""
    state = (await storage.load(store, bucket)).state
    key = (bucket.id, len(state.reservations()), *state.clock.items())
    if (guard := _last.get(key)) is None:
        _last.clear()
        guard = _last[key] = _build(state)
    return guard


def _build(state: State) -> Guard:
    """Commits keep the paths that properties name inside these locations."""
    locations, metadata = {CATALOG_PREFIX: "catalog"}, {CATALOG_PREFIX: "catalog"}
    for entry in (*state.reservations(), *state.entries):
        user = f"{entry.kind} {dotted(entry.name)}"
        for prefix in entry.prefixes:
            locations[prefix] = metadata[f"{prefix}metadata/"] = user
        if entry.metadata:
            metadata[entry.metadata.rpartition("/")[0] + "/"] = user
    return Guard(locations, metadata)
