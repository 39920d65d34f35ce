"""Applies the updates of one commit to a table."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from objstore_features.iceberg.spec import common_updates, layouts, schemas, shapes
from objstore_features.iceberg.spec.parts import Parts
from objstore_features.iceberg.spec.shapes import Json
from objstore_features.iceberg.spec.snapshots import Snapshots

FORMAT_VERSIONS = (1, 2, 3)
_SCHEMA, _SPEC, _ORDER = "current-schema-id", "default-spec-id", "default-sort-order-id"


class TableUpdates:
    """`table` is in its normal form, and is changed in place."""

    def __init__(self, table: Json, updates: list[Json], now_ms: int) -> None:
        self._table, self._updates = table, updates
        self._schemas = Parts(table["schemas"], "schema-id", schemas.content)
        self._specs = Parts(table["partition-specs"], "spec-id", layouts.content)
        self._orders = Parts(table["sort-orders"], "order-id", layouts.content)
        self._snapshots = Snapshots(table, now_ms)
        self._adds_files = any(one["action"] == "add-snapshot" for one in updates)

    def apply(self) -> None:
        """`ValueError` or `KeyError` for bad input, and `CommitFailedException` for a conflict."""
        table, actions = self._table, self._actions()
        for update in self._updates:
            if action := actions.get(shapes.get(update, "action", str)):
                action(update)
            else:
                common_updates.apply(table, update, "table")
        self._snapshots.finish()
        schema, spec = self._schemas.find(table.get(_SCHEMA)), self._specs.find(table.get(_SPEC))
        if table[_ORDER] == 0 and 0 not in self._orders.ids:
            self._orders.add_as({"fields": []}, 0)
        layouts.check(spec, schema)
        if any(one["action"] in ("add-spec", "set-current-schema") for one in self._updates):
            layouts.check_names(self._specs.members, schema)
        layouts.check(self._orders.find(table[_ORDER]), schema)
        if table["format-version"] == 1:
            table |= {"schema": schema, "partition-spec": spec["fields"]}

    def _actions(self) -> dict[str, Callable[[Json], None]]:
        return {
            "upgrade-format-version": self._upgrade,
            "add-schema": self._add_schema,
            "add-spec": self._add_spec,
            "add-sort-order": self._add_order,
            "set-current-schema": partial(self._select, self._schemas, _SCHEMA, "schema-id"),
            "set-default-spec": partial(self._select, self._specs, _SPEC, "spec-id"),
            "set-default-sort-order": partial(self._select, self._orders, _ORDER, "sort-order-id"),
            "remove-schemas": partial(self._remove, self._schemas, _SCHEMA, "schema-ids"),
            "remove-partition-specs": partial(self._remove, self._specs, _SPEC, "spec-ids"),
            "add-snapshot": self._add_snapshot,
            "remove-snapshots": self._snapshots.remove,
            "set-snapshot-ref": self._snapshots.set_ref,
            "remove-snapshot-ref": self._snapshots.remove_ref,
            "set-statistics": self._snapshots.set_statistics,
            "set-partition-statistics": self._snapshots.set_statistics,
            "remove-statistics": self._snapshots.remove_statistics,
            "remove-partition-statistics": self._snapshots.remove_statistics,
            "add-encryption-key": self._add_key,
            "remove-encryption-key": self._remove_key,
        }

    def _upgrade(self, update: Json) -> None:
        table, version = self._table, shapes.get(update, "format-version", int)
        if version not in FORMAT_VERSIONS:
            raise ValueError("only the format versions 1, 2 and 3 are supported")
        if version < table["format-version"]:
            raise ValueError("a table cannot go back to an earlier format version")
        table["format-version"] = version
        if version >= 2:
            table.setdefault("last-sequence-number", 0)
            table.pop("schema", None)
            table.pop("partition-spec", None)
        if version >= 3:
            table.setdefault("next-row-id", 0)

    def _add_schema(self, update: Json) -> None:
        table, schema = self._table, schemas.parse(update["schema"])
        schemas.admit(schema, table["format-version"], table["schemas"])
        self._schemas.add({"schema-id": 0} | schema)
        ids = [one.id for one in schemas.columns(schema)]
        ids.append(update.get("last-column-id") or 0)
        table["last-column-id"] = max(table["last-column-id"], *ids)

    def _add_spec(self, update: Json) -> None:
        table, last_id = self._table, self._table["last-partition-id"]
        spec = layouts.parse_spec(shapes.get(update, "spec", Json), self._specs.members, last_id)
        self._admit(spec)
        if self._adds_files and spec.get("spec-id") not in (None, shapes.LAST_ADDED):
            # The manifests, which are already written, name the spec by the client's id.
            spec = self._specs.add_as(spec, shapes.get(spec, "spec-id", shapes.Id))
        else:
            spec = self._specs.add(spec)
        table["last-partition-id"] = max([last_id, *(one["field-id"] for one in spec["fields"])])

    def _add_order(self, update: Json) -> None:
        order = layouts.parse_order(shapes.get(update, "sort-order", Json))
        self._admit(order)
        if order["fields"]:
            self._orders.add(order, first_id=1)
        else:
            self._orders.add_as(self._orders.find(0) if 0 in self._orders.ids else order, 0)
            self._orders.assigned[order.get("order-id")] = 0

    def _admit(self, layout: Json) -> None:
        """Some clients make a new schema current only after they have added its spec."""
        layouts.admit(layout, self._table["format-version"])
        current = self._table.get(_SCHEMA)
        if current is not None and self._schemas.assigned.get(shapes.LAST_ADDED) in (None, current):
            layouts.check(layout, self._schemas.find(current))

    def _select(self, parts: Parts, current: str, field: str, update: Json) -> None:
        self._table[current] = parts.resolve(shapes.get(update, field, int))

    def _remove(self, parts: Parts, current: str, field: str, update: Json) -> None:
        parts.remove(shapes.get(update, field, set[int]), self._table[current])

    def _add_snapshot(self, update: Json) -> None:
        snapshot = self._snapshots.add(shapes.get(update, "snapshot", Json))
        named = snapshot.get("schema-id")
        if named in self._schemas.assigned:
            number = self._schemas.assigned[named]
            if named not in self._schemas.ids or number == self._table.get(_SCHEMA):
                snapshot["schema-id"] = number

    def _add_key(self, update: Json) -> None:
        key = shapes.EncryptionKey.check(update["encryption-key"])
        keys = self._table.setdefault("encryption-keys", [])
        if all(one["key-id"] != key["key-id"] for one in keys):
            keys.append(key)

    def _remove_key(self, update: Json) -> None:
        name, keys = shapes.get(update, "key-id", str), self._table.get("encryption-keys", [])
        keys[:] = [one for one in keys if one["key-id"] != name]
