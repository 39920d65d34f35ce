"""What the drives have of a copy's journal beyond its own record, and what the copy can add.

`state` is the result of `journal_baseline()` on that copy.
"""

from __future__ import annotations

import heapq
import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import groupby, islice
from typing import Any, NamedTuple
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files, queries
from storage_nodes.journal.checking import sources
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.format import Entry, Place
from storage_nodes.journal.rebuild.history import Visible
from workers.handlers.journaling.journal import MOST_CHANGES

# A change's transaction id, its own id, and its payload.
Change = tuple[int, int, str]

# Transactions that are open on the copy never end there, so they hold no change back.
_NO_HORIZON = str((1 << 63) - 1)
_UNUSED_XID = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint"
_IDS_AFTER = "SELECT id FROM change WHERE (xid, id) > (%s::xid8, %s)"


class Tail(NamedTuple):
    end: Place
    # The ids of the copy's changes after its record that the files have, each with its key there.
    keys: dict[int, str | None]


def read(copy: Connection, source: sources.Source, state: dict[str, Any]) -> Tail:
    """Raises `JournalUnreachable` if a file is on no drive that answers."""
    wanted = {row[0] for row in copy.execute(_IDS_AFTER, [str(state["xid"]), state["id"]])}
    found, lineage = source.list(), UUID(state["lineage"])
    end, keys = Place(int(state["xid"]), state["id"]), dict[int, str | None]()
    # A shorter copy has continued the journal under its own, lower number.
    names = sorted(one for one in found if one.kind == "jrn")
    for number, rivals in groupby(names, key=lambda one: one.number):
        entries = [
            (name, one) for name in rivals for one in _entries(source, name, found[name], lineage)
        ]
        if not entries and number > state["number"]:
            break
        end = max([end, *(Place(one.xid, one.id) for _, one in entries)])
        for name, one in ((name, one) for name, one in entries if one.id in wanted):
            if name.is_continuation or one.id not in keys:
                keys[one.id] = json.loads(one.payload)["key"]
    return Tail(end, keys)


def replaced_up_to(source: sources.Source, state: dict[str, Any]) -> Place:
    """The last change that a later snapshot of this journal contains, or else the copy's record."""
    places = [Place(int(state["xid"]), state["id"])]
    for name, drives in source.list().items():
        for drive in drives if name.kind == "snap" and name.number > state["number"] else ():
            with suppress(*files.TROUBLE):
                for header, _ in islice(sources.entries(source, name, drive), 1):
                    places += [header.after] if str(header.lineage) == state["lineage"] else []
    return max(places)


def continuation(
    copy: Connection, state: dict[str, Any], tail: Tail, snapshot: Visible
) -> Iterator[Change]:
    """The copy's changes that the files lack, in the journal's order.

    A shorter copy may have taken the files past a transaction that had not yet committed there.
    Its changes get a later transaction id, which no snapshot without them claims to contain.
    """
    [(unused_xid,)] = copy.execute(_UNUSED_XID)
    late, later_xid = [], max(tail.end.xid + 1, unused_xid)
    for xid, row, payload in _changes(copy, Place(int(state["xid"]), state["id"])):
        if Place(xid, row) > tail.end:
            break
        if row not in tail.keys and not snapshot.sees(xid):
            late.append((later_xid, row, payload))
    following = (one for one in _changes(copy, tail.end) if one[1] not in tail.keys)
    return heapq.merge(sorted(late), following)


def batches(changes: Iterable[Change]) -> Iterator[list[Change]]:
    """The contents of files, each of which has only whole transactions."""
    batch: list[Change] = []
    for _, transaction in groupby(changes, key=lambda one: one[0]):
        batch += transaction
        if len(batch) >= MOST_CHANGES:
            yield batch
            batch = []
    if batch:
        yield batch


def _changes(copy: Connection, after: Place) -> Iterator[Change]:
    limits = {"most": MOST_CHANGES, "horizon": _NO_HORIZON}
    while page := copy.execute(queries.CHANGES, after._asdict() | limits).fetchall():
        yield from page
        after = Place(*page[-1][:2])


def _entries(
    source: sources.Source, name: JournalName, drives: set[int], lineage: UUID
) -> list[Entry]:
    """Empty for a file of another lineage, and for one without an intact copy."""
    is_unreachable = False
    for drive in drives:
        try:
            entries = list(sources.entries(source, name, drive))
        except files.TROUBLE as error:
            is_unreachable = is_unreachable or not isinstance(error, sources.BAD_COPY)
            continue
        return [one for header, one in entries if header.lineage == lineage]
    if is_unreachable:
        raise JournalUnreachable(f"The journal file {name} cannot be read.")
    return []
