"""The updates of a table's snapshots, branches, tags and statistics."""

from __future__ import annotations

from objstore_features.iceberg.spec import history, shapes
from objstore_features.iceberg.spec.requirements import conflict
from objstore_features.iceberg.spec.shapes import Json

MAIN = "main"
STATISTICS = ("statistics", "partition-statistics")


class Snapshots:
    """Those of one table during one commit. The table is complete again after `finish`."""

    def __init__(self, table: Json, now_ms: int) -> None:
        self._table, self._now_ms = table, now_ms
        self._by_id = {one["snapshot-id"]: one for one in table["snapshots"]}
        self._files = {
            name: {one["snapshot-id"]: one for one in table[name]} for name in STATISTICS
        }
        self._added: set[int] = set()

    def add(self, given: Json) -> Json:
        """Returns the stored snapshot."""
        snapshot = shapes.Snapshot.check({"timestamp-ms": self._now_ms} | given)
        number, version = snapshot["snapshot-id"], self._table["format-version"]
        if number in self._by_id or number == -1:
            raise ValueError(f"the snapshot id {number} is taken")
        if "manifest-list" not in snapshot and (version > 1 or "manifests" not in snapshot):
            raise ValueError("a snapshot needs a manifest-list")
        if version == 1:
            snapshot.pop("sequence-number", None)
        else:
            self._take_sequence_number(snapshot)
        if version >= 3:
            self._take_row_ids(snapshot)
        self._by_id[number] = snapshot
        self._added.add(number)
        return snapshot

    def remove(self, update: Json) -> None:
        """Their children still name them as parents."""
        for number in shapes.get(update, "snapshot-ids", list[int]):
            for by_id in (self._by_id, *self._files.values()):
                by_id.pop(number, None)

    def set_ref(self, update: Json) -> None:
        """Create or move a branch or tag."""
        name = shapes.get(update, "ref-name", shapes.Text)
        ref = shapes.Ref.check(shapes.without(update, "action", "ref-name"))
        number = ref["snapshot-id"]
        if number not in self._by_id:
            raise ValueError(f"{name} cannot refer to the unknown snapshot {number}")
        keeps_snapshots = ref.keys() & {"max-snapshot-age-ms", "min-snapshots-to-keep"}
        if ref["type"] == "tag" and (name == MAIN or keeps_snapshots):
            raise ValueError(f"{name} must be a branch")
        before = self._table["refs"].get(name, {})
        ref |= shapes.without(before, *shapes.Ref.__struct_encode_fields__, *ref)
        if name == MAIN and ref != before:
            entry = {"snapshot-id": number, "timestamp-ms": self._current_since(number)}
            self._table["snapshot-log"].append(entry)
        self._table["refs"][name] = ref

    def remove_ref(self, update: Json) -> None:
        """Without `main`, the table has no current snapshot."""
        self._table["refs"].pop(shapes.get(update, "ref-name", str), None)

    def set_statistics(self, update: Json) -> None:
        """A snapshot has at most one file of each of the two kinds."""
        name = update["action"].removeprefix("set-")
        if name == "statistics":
            file = shapes.Statistics.check(update[name])
            file["blob-metadata"] = [shapes.Blob.check(one) for one in file["blob-metadata"]]
        else:
            file = shapes.PartitionStatistics.check(update[name])
        self._files[name][file["snapshot-id"]] = file

    def remove_statistics(self, update: Json) -> None:
        """Java sends this after the removal of the snapshot, which has already done it."""
        files = self._files[update["action"].removeprefix("remove-")]
        files.pop(shapes.get(update, "snapshot-id", int), None)

    def finish(self) -> None:
        """Store the result. The log omits snapshots that were replaced within the commit."""
        table = self._table
        for name, ref in table["refs"].items():
            # No requirement covers a tag or a rollback that is made while an expiry runs.
            if ref["snapshot-id"] not in self._by_id:
                raise conflict(f"{name} refers to a removed snapshot")
        table["snapshots"] = list(self._by_id.values())
        table |= {name: list(files.values()) for name, files in self._files.items()}
        table.pop("current-snapshot-id", None)
        if MAIN in table["refs"]:
            table["current-snapshot-id"] = table["refs"][MAIN]["snapshot-id"]
        log = history.after_last_gap(table["snapshot-log"], "snapshot-id", self._by_id)
        unseen = self._added - {table.get("current-snapshot-id")}
        table["snapshot-log"] = [one for one in log if one["snapshot-id"] not in unseen]

    def _current_since(self, number: int) -> int:
        """A new snapshot counts from its own time, unless its writer's clock is ahead."""
        made_ms: int = self._by_id[number]["timestamp-ms"]
        is_plausible = made_ms < self._now_ms + history.TOLERANCE_MS
        return made_ms if number in self._added and is_plausible else self._now_ms

    def _take_sequence_number(self, snapshot: Json) -> None:
        number, last = snapshot.get("sequence-number", 0), self._table["last-sequence-number"]
        # Commits to two branches can meet their requirements, and still take the same number.
        if number <= last and "parent-snapshot-id" in snapshot:
            raise conflict(f"the sequence number {number} is taken")
        self._table["last-sequence-number"] = max(number, last)

    def _take_row_ids(self, snapshot: Json) -> None:
        if snapshot["first-row-id"] < self._table["next-row-id"]:
            raise conflict(f"the row ids below {self._table['next-row-id']} are taken")
        self._table["next-row-id"] = snapshot["first-row-id"] + snapshot["added-rows"]
