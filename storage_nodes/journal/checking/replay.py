"""Works out which versions, uploads, parts and extents the journal implies.

It follows the rules of a rebuild (docs/formats/journal.md), but writes nothing to the database.
`note` sees every change first. The other methods then say what became of one row or change, so
only the changes need scratch space.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from storage_nodes.journal.checking.baseline import Row
from storage_nodes.journal.checking.scratch import ScratchMap

Rows = Iterator[tuple[str, Row]]

_CREATING = ("put", "marker", "complete")
_EXTENT_FIELDS = ("segment_id", "offset", "record_size", "skip", "length")
_MARKER: Row = {
    "size": 0, "etag": "", "headers": {}, "metadata": {}, "tags": {}, "storage_class": "STANDARD",
    "storage_policy": "", "lock_hold": False,
}  # fmt: skip


def plain_id(text: str | None) -> str:
    """Changes spell a UUID with or without its hyphens."""
    return text.replace("-", "") if text else ""


class Replay:
    """With `has_stray_extents`, the snapshot may hold extents that belong to no version."""

    def __init__(self, scratch: ScratchMap, *, has_stray_extents: bool) -> None:
        self._scratch, self._has_stray_extents = scratch, has_stray_extents
        self._has_rewrites = False

    def note(self, change: Row) -> None:
        """Remember how a change affects the rows that came before it."""
        kind, seq, body = change["kind"], change["seq"], change["body"]
        if kind in (*_CREATING, "delete"):
            self._note_version(body["id"], seq, {"replaced": True})
            if kind != "delete" and body.get("is_null"):
                self._raise(f"null {change['bucket']} {change['key']}", seq)
            if kind == "complete":
                self._raise(f"completed {plain_id(body['upload_id'])}", seq)
        elif kind in ("amend", "move"):
            values = body["set"] | {name: body[name] for name in ("extents",) if name in body}
            if values.get("lock_hold", False) is None:
                del values["lock_hold"]
            self._note_version(body["id"], seq, values)
        elif kind == "part":
            self._raise(f"part {plain_id(body['upload_id'])} {body['number']}", seq)
        elif kind == "abort":
            self._raise(f"ended {plain_id(body['upload_id'])}", seq)
        elif kind == "forget":
            for upload in body["uploads"]:
                self._raise(f"ended {plain_id(upload)}", math.inf)
        elif kind == "rewrite":
            self._has_rewrites = True
            for segment, old, new in zip(body["segments"], body["from"], body["to"], strict=True):
                self._scratch[f"moved {plain_id(segment)} {old}"] = body["target"], new
        elif body.get("table") == "bucket" and body["operation"] == "delete":
            self._raise(f"bucket {body['row']['id']}", change["id"])

    def has_changed(self, version_id: str) -> bool:
        """Whether any change names this version."""
        return self._scratch[plain_id(version_id)] is not None

    def of_snapshot(self, table: str, row: Row) -> Rows:
        """What is left of a row. Call it in the snapshot's order."""
        if table == "extent":
            is_kept = self._scratch[f"keeps {row['version_id'] or row['part_id']}"]
            if is_kept or (is_kept is None and not self._has_stray_extents):
                yield table, self._moved(row)
            return
        if table == "upload":
            if self._is_after(f"bucket {row['bucket_id']}", 0):
                self._raise(f"ended {plain_id(row['id'])}", 0.5)
            yield from self._upload(row, 0)
            return
        left = list(self._version(row, 0) if table == "version" else self._part(row, 0))
        keeps_extents = bool(left) and "extents" not in row
        if keeps_extents == self._has_stray_extents:
            self._scratch[f"keeps {row['id']}"] = keeps_extents
        yield from left

    def of_change(self, change: Row) -> Rows:
        """What is left of the rows that a change created."""
        kind, seq, body = change["kind"], change["seq"], change["body"]
        if kind in _CREATING:
            row = _MARKER | body if kind == "marker" else body
            row["bucket_id"], row["key"] = change["bucket"], change["key"]
            row["rank"], row["is_marker"] = -seq, kind == "marker"
            yield from self._version(row, seq)
        elif kind in ("upload", "part"):
            if self._is_after(f"bucket {change['bucket']}", change["id"]):
                return
            if kind == "part":
                yield from self._part(body, seq)
            else:
                yield from self._upload(body | {"state": "open"}, seq)

    def _version(self, row: Row, seq: int) -> Rows:
        for column, (changed_at, value) in (self._scratch[plain_id(row["id"])] or {}).items():
            if changed_at > seq:
                row[column] = value
        if "replaced" in row:
            return
        if not (row["is_null"] and self._is_after(f"null {row['bucket_id']} {row['key']}", seq)):
            yield "version", row
            yield from self._extents(row, "version_id")

    def _upload(self, row: Row, seq: int) -> Rows:
        upload = plain_id(row["id"])
        if self._is_after(f"completed {upload}", seq):
            row["state"] = "completed"
        if not self._is_after(f"ended {upload}", seq):
            yield "upload", row

    def _part(self, row: Row, seq: int) -> Rows:
        upload = plain_id(row["upload_id"])
        ends = (f"ended {upload}", f"completed {upload}", f"part {upload} {row['number']}")
        if not any(self._is_after(end, seq) for end in ends):
            yield "part", row
            yield from self._extents(row, "part_id")

    def _extents(self, owner: Row, column: str) -> Rows:
        for position, values in enumerate(owner.get("extents") or ()):
            row = dict(zip(_EXTENT_FIELDS, values, strict=False))
            row[column], row["position"] = owner["id"], position
            yield "extent", self._moved(row)

    def _moved(self, extent: Row) -> Row:
        while self._has_rewrites and (
            place := self._scratch[f"moved {plain_id(extent['segment_id'])} {extent['offset']}"]
        ):
            extent["segment_id"], extent["offset"] = place
        return extent

    def _note_version(self, version_id: str, seq: int, values: Row) -> None:
        """Keep the latest value of each column. Changes do not arrive in the order of `seq`."""
        known: dict[str, tuple[int, Any]] = self._scratch[plain_id(version_id)] or {}
        for column, value in values.items():
            if column not in known or known[column][0] < seq:
                known[column] = seq, value
        self._scratch[plain_id(version_id)] = known

    def _raise(self, key: str, seq: float) -> None:
        if not self._is_after(key, seq):
            self._scratch[key] = seq

    def _is_after(self, key: str, seq: float) -> bool:
        return bool((self._scratch[key] or 0) > seq)
