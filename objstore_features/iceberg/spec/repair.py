"""Repairs what release 0.4.0 did to a table's history, from the table's earlier metadata files.

That release left gaps in the snapshot log, logged snapshots that were never current, erased the
ids of expired parents, dropped unknown fields and wrote times out of order. A sound table is
returned unchanged.
"""

from __future__ import annotations

from itertools import pairwise

from objstore_features.iceberg.spec import history, shapes
from objstore_features.iceberg.spec.shapes import Json

# A snapshot's id, and the time from which it was current.
LogEntry = tuple[int, int]


class Repair:
    """Give it the earlier files from the newest to the oldest. All are in their normal form."""

    def __init__(self, table: Json) -> None:
        self._table = table
        self._snapshots = {one["snapshot-id"]: one for one in table["snapshots"]}
        self._places = {_entry(one): place for place, one in enumerate(table["snapshot-log"], 1)}
        self._later: Json | None = table
        self._never_current: set[LogEntry] = set()
        # For the entry of each expired snapshot, the place in today's log of the entry before it.
        self._gaps: dict[LogEntry, int] = {}
        # The snapshots whose commit was seen, so that their parents are certain.
        self._witnessed: set[int] = set()

    def learn(self, earlier: Json | None) -> None:
        """None stands for a file that is gone."""
        if earlier is not None:
            self._restore_fields(earlier)
            self._find_gaps(earlier)
            if self._later is not None:
                self._study_commit(earlier, self._later)
        self._later = earlier

    def result(self, now_ms: int) -> Json:
        """The repaired metadata."""
        table = self._table
        gaps = [place for entry, place in self._gaps.items() if entry not in self._never_current]
        log = table["snapshot-log"][max([0, *gaps, *self._suspected_gaps()]) :]
        table["snapshot-log"] = [one for one in log if _entry(one) not in self._never_current]
        table["partition-statistics"] = [
            one for one in table["partition-statistics"] if one["snapshot-id"] in self._snapshots
        ]
        _lower_future_times(table, now_ms)
        history.order_times(table, history.TOLERANCE_MS)
        return table

    def _restore_fields(self, earlier: Json) -> None:
        self._table |= shapes.without(earlier, *shapes.Table.__struct_encode_fields__, *self._table)
        for old in earlier["snapshots"]:
            if snapshot := self._snapshots.get(old["snapshot-id"]):
                snapshot |= shapes.without(old, "manifests", "sequence-number", *snapshot)

    def _find_gaps(self, earlier: Json) -> None:
        place = 0
        for entry in map(_entry, earlier["snapshot-log"]):
            place = self._places.get(entry, place)
            if entry[0] not in self._snapshots:
                self._gaps[entry] = max(place, self._gaps.get(entry, 0))

    def _study_commit(self, before: Json, after: Json) -> None:
        old, new = ({one["snapshot-id"] for one in side["snapshots"]} for side in (before, after))
        self._witnessed |= new - old
        unseen = new - old - {after.get("current-snapshot-id")}
        self._never_current |= {
            _entry(one) for one in after["snapshot-log"] if one["snapshot-id"] in unseen
        }

    def _suspected_gaps(self) -> list[int]:
        """Without files to tell, a snapshot that has no parent may have lost it to an expiry."""
        log = [self._snapshots.get(one["snapshot-id"]) for one in self._table["snapshot-log"]]
        return [
            place
            for place, (before, after) in enumerate(pairwise(log), 1)
            if before
            and after
            and after["snapshot-id"] not in self._witnessed
            and after.get("parent-snapshot-id") is None
            and _may_skip_a_snapshot(before, after)
        ]


def _may_skip_a_snapshot(before: Json, after: Json) -> bool:
    if number := after.get("sequence-number"):
        return bool(number > before.get("sequence-number", 0) + 1)
    return bool(after["timestamp-ms"] > before["timestamp-ms"])


def _lower_future_times(table: Json, now_ms: int) -> None:
    """A writer's wrong clock would otherwise push all later commits into the future."""
    for name in history.LOGS:
        following = now_ms
        times = [(entry, "timestamp-ms") for entry in reversed(table[name])]
        for holder, key in ((table, "last-updated-ms"), *times):
            if holder[key] > now_ms + history.TOLERANCE_MS:
                holder[key] = following
            following = holder[key]


def _entry(logged: Json) -> LogEntry:
    return logged["snapshot-id"], logged["timestamp-ms"]
