"""Compares the database's rows with those that the journal implies.

The large tables are compared by a sum of their rows' hashes, and the others row by row.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

import orjson

from objstore_core.base.wording import counted
from storage_nodes.journal.checking.baseline import Baseline, Row, parse
from storage_nodes.journal.checking.findings import ANSWERING, JournalUnusable, lost_rows
from storage_nodes.journal.checking.replay import Replay, plain_id
from storage_nodes.journal.checking.scratch import ScratchMap
from storage_nodes.journal.registry import BY_NAME, ROW_KINDS

SEQUENCES = ("version_seq", "revision_seq", "change_id_seq", "layout_epoch_seq")
# For each large table: its UUIDs, its times, and the other columns that changes carry.
_HASHED: dict[str, tuple[Sequence[str], Sequence[str], Sequence[str]]] = {
    "version": (
        ("id", "bucket_id", "owner_id"),
        ("last_modified", "lock_until"),
        ("key", "rank", "is_marker", "is_null", "size", "etag", "checksums", "headers", "metadata",
         "tags", "storage_class", "storage_policy", "acl", "encryption", "lock_mode", "lock_hold",
         "parts", "tiering"),
    ),
    "upload": (("id", "bucket_id"), (), ("key", "state")),
    "part": (("id", "upload_id"), (), ("number", "size", "etag")),
    "extent": (
        ("version_id", "part_id", "segment_id"),
        (),
        ("position", "offset", "record_size", "skip", "length"),
    ),
}  # fmt: skip


class Comparison:
    """Reads the journal. Then `add` takes each row of the database, and `finish` decides.

    `keys` has the primary key of each table. `sequences` gets the highest numbers that were drawn.
    """

    def __init__(
        self, baseline: Baseline, scratch: ScratchMap, keys: Mapping[str, Sequence[str]]
    ) -> None:
        about = baseline.about
        self._scratch, self._keys = scratch, keys
        self._replay = Replay(scratch, has_stray_extents=not about.get("only_owned_extents"))
        self._missing: Counter[str] = Counter()
        self._hashes: Counter[str] = Counter()
        self._differences: dict[str, str] = {}
        self._last_seq, self._has_unjournaled = int(about["version_seq"]), False
        self.sequences = {name: int(about[name]) for name in SEQUENCES}
        for change in baseline.changes():
            self._note(change)
        # During an upgrade, an earlier release takes snapshots without the newly journaled tables.
        self._tables = {*_HASHED, *about.get("tables", ())}
        for table, row in baseline.rows():
            self._tables.add(table)
            if table in _HASHED:
                for one in self._replay.of_snapshot(table, row):
                    self._count(*one, 1)
            elif table in BY_NAME:
                self._expect(table, row, 0, is_deleted=False)
        for change in baseline.changes():
            for one in self._replay.of_change(change):
                self._count(*one, 1)

    def add(self, table: str, text: str) -> None:
        """Take one row of the database, as JSON."""
        row = parse(text)
        if table in _HASHED:
            self._count(table, row, -1)
            if table == "version" and -row["rank"] > self._last_seq:
                self._has_unjournaled |= not self._replay.has_changed(row["id"])
            return
        self._missing[table] -= 1
        _, expected = self._scratch[self._key(table, row)] or (0, None)
        if expected is None:
            self._differences[table] = "has a row that the journal does not have"
        elif expected != row:
            # A migration may have added columns since the row was journaled.
            for column in (row.keys() & expected.keys()) - {*BY_NAME[table].ignore, "revision"}:
                if not _is_same(row[column], expected[column]):
                    self._differences[table] = f"differs from the journal in the column {column}"

    def finish(self) -> None:
        """Raises `DatabaseDamaged`, or `JournalUnusable` if a rebuild would lose versions."""
        if self._has_unjournaled:
            raise JournalUnusable("The journal lacks some of the database's versions.")
        for table in sorted(self._tables, key=lambda name: (name not in ANSWERING, name)):
            if missing := self._missing[table]:
                amount = f"{counted(abs(missing), 'row')} {'fewer' if missing > 0 else 'more'}"
                raise lost_rows(table, f"has {amount} than the journal")
            if self._hashes[table] or table in self._differences:
                raise lost_rows(table, self._differences.get(table, "differs from the journal"))

    def _note(self, change: Row) -> None:
        body, is_row = change["body"], change["kind"] in ROW_KINDS
        self._replay.note(change)
        if is_row and body.get("table") in BY_NAME:
            order = change["seq"] or body["row"].get("revision") or change["id"]
            is_deleted = body["operation"] == "delete"
            self._expect(body["table"], body["row"], 2 * order + is_deleted, is_deleted=is_deleted)
        drawn, name = self.sequences, "revision_seq" if is_row else "version_seq"
        drawn[name] = max(drawn[name], change["seq"] or 0)
        drawn["change_id_seq"] = max(drawn["change_id_seq"], change["id"])

    def _expect(self, table: str, row: Row, order: int, *, is_deleted: bool) -> None:
        key = self._key(table, row)
        known_order, known = self._scratch[key] or (-1, None)
        if order >= known_order:
            self._scratch[key] = order, None if is_deleted else row
            self._missing[table] += (not is_deleted) - (known is not None)

    def _key(self, table: str, row: Row) -> str:
        return f"row {table} {[row.get(column) for column in self._keys[table]]}"

    def _count(self, table: str, row: Row, sign: int) -> None:
        ids, times, others = _HASHED[table]
        values = [*map(plain_id, map(row.get, ids)), *map(row.get, others)]
        values += map(_instant, map(row.get, times))
        self._missing[table] += sign
        self._hashes[table] += sign * hash(orjson.dumps(values, option=orjson.OPT_SORT_KEYS))


def _is_same(one: Any, other: Any) -> bool:
    return bool(one == other or _instant(one) == _instant(other))


def _instant(value: Any) -> Any:
    """Each session spells a time in its own zone."""
    try:
        return datetime.fromisoformat(value).timestamp() if isinstance(value, str) else value
    except ValueError:
        return value
