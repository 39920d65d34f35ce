"""Where the bytes of versions were before compaction or re-encoding moved them."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from storage_nodes.journal.rebuild.history import History

_CHANGES = """
SELECT kind, body FROM change WHERE kind = 'rewrite' OR body ? 'extents' ORDER BY xid, id
"""


class Extent(NamedTuple):
    """An extent, in the journal's order of fields."""

    segment: UUID
    offset: int
    record_size: int | None
    skip: int
    length: int


class EarlierExtents:
    """What the journal and the table `change` remember of some versions."""

    def __init__(
        self, connection: Connection, journal: History | None, versions: Collection[UUID]
    ) -> None:
        self._connection, self._journal = connection, journal
        self._lists: dict[str, list[list[Extent]]] = {str(one): [] for one in versions}
        self._same_record: dict[tuple[UUID, int], set[tuple[UUID, int]]] = defaultdict(set)
        in_snapshot: dict[str, dict[int, Extent]] = defaultdict(dict)
        for kind, body in self._entries():
            if kind == "rewrite":
                self._add_rewrite(body)
            elif kind == "extent" and body["version_id"] in self._lists:
                fields = (body[name] for name in Extent._fields[1:])
                extent = Extent(UUID(body["segment_id"]), *fields)
                in_snapshot[body["version_id"]][body["position"]] = extent
            elif body.get("extents") and body.get("id") in self._lists:
                listed = [Extent(UUID(one[0]), *one[1:5]) for one in body["extents"]]
                self._lists[body["id"]].insert(0, listed)
        for version, found in in_snapshot.items():
            self._lists[version].append([found[position] for position in sorted(found)])

    def of_version(self, version: UUID) -> list[list[Extent]]:
        """Each list of extents that the version has had, newest first."""
        return self._lists[str(version)]

    def places(self, extent: Extent) -> list[Extent]:
        """The extent, followed by the same record wherever compaction has had it."""
        found = [extent]
        for one in found:
            for segment, offset in sorted(self._same_record.get(one[:2], ())):
                if (other := one._replace(segment=segment, offset=offset)) not in found:
                    found.append(other)  # a breadth-first search
        return found

    def segment_rows(self, segments: Collection[UUID]) -> list[dict[str, Any]]:
        """The last journaled rows of these segments."""
        wanted = set(map(str, segments))
        rows = (body.get("row", body) for kind, body in self._entries() if kind == "segment")
        return list({row["id"]: row for row in rows if row["id"] in wanted}.values())

    def _add_rewrite(self, body: dict[str, Any]) -> None:
        for segment, before, after in zip(body["segments"], body["from"], body["to"], strict=True):
            old, new = (UUID(segment), before), (UUID(body["target"]), after)
            self._same_record[old].add(new)
            self._same_record[new].add(old)

    def _entries(self) -> Iterator[tuple[str, dict[str, Any]]]:
        if self._journal is not None:
            for kind, payload in self._journal.snapshot_rows():
                if kind in ("extent", "segment"):
                    yield kind, json.loads(payload)["body"]
            for entry in self._journal.changes():
                # A policy may hold a number that is too long for `int`.
                change = json.loads(entry.payload, parse_int=lambda digits: int(digits[:100]))
                yield change["kind"], change["body"]
        with self._connection.cursor(name="earlier_extents") as cursor:
            yield from cursor.execute(_CHANGES)
