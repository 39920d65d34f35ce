"""Reservations: the locations of staged tables, whose engines write files before they commit."""

from __future__ import annotations

from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.table_credentials import LIFETIME_S
from objstore_features.iceberg import names
from objstore_features.iceberg.names import Name, dotted
from objstore_features.iceberg.spec.history import now_ms
from objstore_features.iceberg.spec.shapes import Json
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse


def find(warehouse: Warehouse, name: Name, updates: list[Json]) -> Entry | None:
    """The reservation of the table that these updates create: by its UUID, or else its location."""
    given = {str(one.get("action")): one for one in reversed(updates)}
    found = [one for one in warehouse.state.reservations() if one.name == name]
    if "assign-uuid" in given:
        found = [one for one in found if one.owner == str(given["assign-uuid"].get("uuid")).lower()]
    elif "set-location" in given:
        prefix = names.prefix_of(warehouse.bucket.name, str(given["set-location"].get("location")))
        found = [one for one in found if prefix in one.prefixes]
    return found[-1] if found else None


def overlapping(warehouse: Warehouse, prefix: str) -> list[Entry]:
    """The reservations in, at or around a location."""
    return [one for one in warehouse.state.reservations() if names.overlaps(prefix, one.prefixes)]


def take_over(warehouse: Warehouse, name: Name, prefix: str) -> None:
    """End the reservations that are in the way. Attempts at one name can share one location.

    Nobody reports an abandoned table, so its claim holds only as long as its first credentials.
    """
    for one in overlapping(warehouse, prefix):
        if one.name != name and now_ms() < one.time_ms + LIFETIME_S * 1000:
            raise InvalidArgument(
                f"The location {prefix} overlaps that of {dotted(one.name)}, which was staged less"
                " than an hour ago."
            )
        if (one.name, one.prefixes) != (name, (prefix,)):
            warehouse.removed.append(one)
