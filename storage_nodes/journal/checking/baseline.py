"""The last snapshot and all changes since, up to exactly what one transaction sees.

The changes come from the drives as far as the database has recorded, and then from `change`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from itertools import groupby, islice, pairwise
from typing import Any

import orjson

from objstore_core.base.db.conninfo import Connection
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal.checking import sources
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable
from storage_nodes.journal.files import TROUBLE
from storage_nodes.journal.format import Entry, JournalHeader, Place
from storage_nodes.journal.rebuild.history import Visible

Row = dict[str, Any]

_UNJOURNALED = """
SELECT xid::text::bigint, id, json_build_object(
           'kind', kind, 'bucket', bucket_id, 'key', key, 'seq', seq, 'body', body)::text
  FROM change WHERE (xid, id) > (%s::text::xid8, %s)
"""


def parse(text: bytes | str) -> Any:
    """PostgreSQL keeps numbers that are too large for orjson."""
    try:
        return orjson.loads(text)
    except orjson.JSONDecodeError:
        return json.loads(text)


class Baseline:
    """`connection` is in a repeatable-read transaction. Reading raises `JournalUnusable`."""

    def __init__(
        self, connection: Connection, source: sources.Source, pace: Callable[[], None]
    ) -> None:
        [(state,)] = connection.execute("SELECT journal_baseline()")
        if state is None:
            raise JournalUnusable("The journal has no snapshot of this database.")
        self._connection, self._source, self._pace, self._state = connection, source, pace, state
        self._reached = Place(int(state["xid"]), state["id"])
        self._files = source.list()
        self._failed: set[int] = set()
        named = [one for one in self._files if one.number == state["snapshot"]]
        snapshots = [one for one in named if one.kind == "snap"]
        if len(snapshots) != 1:
            raise self._missing("The last snapshot")
        self._snapshot = snapshots[0]
        header, first = next(self._snapshot_entries())
        if str(header.lineage) != state["lineage"]:
            raise self._missing("The last snapshot")
        self._after = header.after
        self.about: Row = parse(first.payload)["body"]

    def rows(self) -> Iterator[tuple[str, Row]]:
        """The snapshot's rows, each with its table."""
        for _, entry in islice(self._snapshot_entries(), 1, None):
            self._pace()
            loaded = parse(entry.payload)
            yield loaded["kind"], loaded["body"]

    def changes(self) -> Iterator[Row]:
        """The changes that the snapshot lacks, each with its `id`."""
        visible = Visible.parse(self.about["visible"])
        for xid, number, payload in self._change_entries():
            self._pace()
            if not visible.sees(xid):
                change = parse(payload)
                change["id"] = number
                yield change

    def _change_entries(self) -> Iterator[tuple[Any, ...]]:
        numbers, at = range(self._snapshot.number + 1, self._state["number"] + 1), self._after
        names = sorted(one for one in self._files if one.kind == "jrn" and one.number in numbers)
        for _, group in groupby(names, key=lambda one: one.number):
            rivals = list(group)
            found = sorted(filter(None, map(self._read_changes, rivals)))
            may_differ = any(one.is_continuation for one in rivals)
            for (after, ours), (other_after, theirs) in () if may_differ else pairwise(found):
                if after == other_after and ours != theirs[: len(ours)]:
                    raise JournalUnusable("Two copies of the database have written the journal.")
            for after, entries in found:
                for entry in entries if after <= at else ():
                    if at < (place := Place(entry.xid, entry.id)) <= self._reached:
                        at = place
                        yield entry
        if at < self._reached:
            raise self._missing("A journal file")
        with self._connection.cursor(name="unjournaled") as cursor:
            yield from cursor.execute(_UNJOURNALED, self._reached)

    def _read_changes(self, name: JournalName) -> tuple[Place, list[Entry]] | None:
        """Read whole, because only the file's checksum covers the transaction ids."""
        for drive in self._holders(name):
            try:
                read = list(sources.entries(self._source, name, drive))
            except TROUBLE as error:
                self._note_failure(drive, error)
            else:
                is_ours = read and str(read[0][0].lineage) == self._state["lineage"]
                return (read[0][0].after, [entry for _, entry in read]) if is_ours else None
        return None

    def _snapshot_entries(self) -> Iterator[tuple[JournalHeader, Entry]]:
        given = 0
        for drive in self._holders(self._snapshot):
            try:
                for one in islice(
                    sources.entries(self._source, self._snapshot, drive), given, None
                ):
                    given += 1
                    yield one
            except TROUBLE as error:
                self._note_failure(drive, error)
            else:
                return
        raise self._missing("The last snapshot")

    def _holders(self, name: JournalName) -> list[int]:
        return sorted(self._files[name], key=self._failed.__contains__)

    def _note_failure(self, drive: int, error: Exception) -> None:
        self._failed.add(drive)
        if not isinstance(error, sources.BAD_COPY):
            self._source.is_complete = False

    def _missing(self, what: str) -> JournalUnusable:
        kind = JournalUnusable if self._source.is_complete else JournalUnreachable
        return kind(f"{what} has no readable copy.")
