"""Journals the changes that only a stranded standby has, and marks drives so that they are merged.

The store is running. `standby` is in a repeatable-read transaction, and gets no more WAL.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from itertools import chain, groupby
from typing import Any, NamedTuple
from uuid import UUID

from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from storage_nodes.cluster import marking
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files, queries
from storage_nodes.journal.checking import sources
from storage_nodes.journal.checking.baseline import Baseline
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.format import Encoder, JournalHeader, Place
from storage_nodes.node.history_mark import Mark
from workers.handlers.journaling.journal import KEEP_DAYS, MOST_CHANGES
from workers.helpers.storage import Storage, run, storage

_LATEST = "SELECT xid::text, id, at FROM change c ORDER BY c.xid DESC, id DESC LIMIT %s"
_THEIRS = "unnest(%(xids)s::text[], %(ids)s::bigint[], %(times)s::timestamptz[]) t (xid, id, at)"
# The primary may have dropped older changes, unless it has held them for this standby.
_LACKING = f"""
SELECT xid, id FROM {_THEIRS}
 WHERE (t.at > now() - make_interval(days => %(days)s) OR %(name)s = ANY (
            string_to_array(current_setting('objstore.absent_standbys', true), ',')))
   AND NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id, c.at) = (t.xid::xid8, t.id, t.at))
"""
# No client has asked for the others, so they are not worth the pause of a merge.
_OF_CLIENTS = """
SELECT kind, bucket_id::text, key, body FROM change c
  JOIN unnest(%s::text[], %s::bigint[]) t (xid, id) ON (c.xid, c.id) = (t.xid::xid8, t.id)
 WHERE kind NOT IN ('segment', 'move')
   AND coalesce(body ->> 'table', '') NOT IN ('daily_traffic', 'clock_state', 'event_checkpoint')
"""
# The last change that a client made to the null version of each key, on the primary alone.
_LAST_OWN_CHANGE = f"""
SELECT DISTINCT ON (bucket_id, key) bucket_id::text, key, kind FROM change c
  JOIN unnest(%(buckets)s::uuid[], %(keys)s::text[]) k (bucket_id, key) USING (bucket_id, key)
 WHERE (c.xid, c.id) > (%(xid)s::xid8, %(id)s) AND kind IN ('put', 'complete', 'marker', 'delete')
   AND (body -> 'is_null')::boolean AND context ->> 0 IS DISTINCT FROM 'lifecycle'
   AND NOT EXISTS (SELECT FROM {_THEIRS} WHERE (c.xid, c.id, c.at) = (t.xid::xid8, t.id, t.at))
 ORDER BY bucket_id, key, seq DESC
"""
_WRITES = ("put", "complete", "marker")
_OF_VERSIONS = (*_WRITES, "amend", "move", "delete")
# Transactions that are open on the standby never end there, so they hold no change back.
_NO_HORIZON = str((1 << 63) - 1)


class Difference(NamedTuple):
    needs_merge: bool
    # The ids of the standby's versions that clients have since replaced or deleted on the primary.
    superseded: frozenset[str] = frozenset()


def compare(standby: Connection, primary: Connection, name: str, was_primary: bool) -> Difference:
    """Which of the last changes on the standby of that host the primary lacks.

    They precede all that only the primary has, so a later delete of the same key stands. So does
    a later write if the standby `was_primary`, whose last commits were probably never answered.
    """
    if not (rows := standby.execute(_LATEST, [MOST_CHANGES]).fetchall()):
        return Difference(False)
    xids, ids, times = map(list, zip(*rows, strict=True))
    theirs = {"xids": xids, "ids": ids, "times": times}
    if not (
        lacking := primary.execute(_LACKING, theirs | {"days": KEEP_DAYS, "name": name}).fetchall()
    ):
        return Difference(False)
    changes = standby.execute(_OF_CLIENTS, list(map(list, zip(*lacking, strict=True)))).fetchall()
    unversioned = [one for one in changes if one[0] in _OF_VERSIONS and one[3].get("is_null")]
    keys = {"buckets": [one[1] for one in unversioned], "keys": [one[2] for one in unversioned]}
    oldest = {"xid": xids[-1], "id": ids[-1]}
    found = primary.execute(_LAST_OWN_CHANGE, theirs | keys | oldest)
    later = {(bucket, key): kind for bucket, key, kind in found}
    superseded = frozenset(
        body["id"]
        for kind, bucket, key, body in unversioned
        if kind in _WRITES
        and (last := later.get((bucket, key)))
        and (was_primary or last == "delete")
    )
    repeated = [one for one in unversioned if one[0] == "delete" and one[1:3] in later]
    obsolete = len(repeated) + sum(
        _is_about(kind, body, superseded) and kind != "delete" for kind, _, _, body in changes
    )
    return Difference(obsolete < len(changes) or len(lacking) == MOST_CHANGES, superseded)


def _is_about(kind: str, body: dict[str, Any], versions: Collection[str]) -> bool:
    return kind in _OF_VERSIONS and body["id"] in versions


def journal(
    standby: Connection, primary: Connection, superseded: Collection[str], marks: int
) -> None:
    """Repeatable. Raises `JournalUnusable` if the drives no longer have the standby's journal.

    One drive's mark holds collection. With two, the cluster refuses requests until it has merged.
    """
    here = storage()
    source = sources.Nodes(here.stores)
    baseline = Baseline(standby, source, lambda: None)
    for _ in chain(baseline.rows(), baseline.changes()):
        pass  # marks that no merge could follow would stop the store
    [(state,)] = standby.execute("SELECT journal_baseline()")
    lineage, number = UUID(state["lineage"]), state["number"]
    last = read = max(Place(int(state["xid"]), state["id"]), _end_of_files(source, lineage, number))
    limits = {"most": MOST_CHANGES, "horizon": _NO_HORIZON}
    while changes := standby.execute(queries.CHANGES, read._asdict() | limits).fetchall():
        read = Place(*changes[-1][:2])
        if kept := [one for one in changes if _is_kept(json.loads(one[2]), superseded)]:
            # A higher number could be above the primary's next snapshot, and would look like a gap.
            header = JournalHeader(
                kind="jrn", cluster=here.cluster, lineage=lineage, number=number, after=last
            )
            _write(here, header, kept, files.ENOUGH if marks > 1 else 1)
            last = Place(*kept[-1][:2])
    [(history,)] = standby.execute("SELECT id FROM database_history WHERE is_current")
    known = primary.execute("SELECT position + 1 FROM database_history WHERE id = %s", [history])
    position = max([last.xid, *(row[0] for row in known)])
    mark = Mark(history=history, position=position, lineage=lineage, journaled=last.xid)
    run(marking.mark_ahead(config(), mark, marks))


def _is_kept(entry: dict[str, Any], superseded: Collection[str]) -> bool:
    return not _is_about(entry["kind"], entry["body"], superseded)


def _end_of_files(source: sources.Nodes, lineage: UUID, first_number: int) -> Place:
    """The journal may reach beyond the standby's record of it."""
    found, end = source.list(), Place(0, 0)
    names = sorted(one for one in found if one.kind == "jrn" and one.number >= first_number)
    for _, rivals in groupby(names, key=lambda one: one.number):
        ends = [one for name in rivals if (one := _end_of(source, name, found[name], lineage))]
        if not ends:
            break
        end = max(end, *ends)
    return end


def _end_of(
    source: sources.Nodes, name: JournalName, drives: set[int], lineage: UUID
) -> Place | None:
    """None for a file of another lineage, and for one without an intact copy."""
    is_unreachable = False
    for drive in drives:
        try:
            read = list(sources.entries(source, name, drive))
        except files.TROUBLE as error:
            is_unreachable = is_unreachable or not isinstance(error, sources.BAD_COPY)
            continue
        header, entry = read[-1]
        return Place(entry.xid, entry.id) if header.lineage == lineage else None
    if is_unreachable:
        raise JournalUnreachable(f"The journal file {name} cannot be read.")
    return None


def _write(
    here: Storage, header: JournalHeader, changes: list[tuple[int, int, str]], enough: int
) -> None:
    encoder = Encoder(header)
    pieces = [encoder.head()]
    pieces += [encoder.entry(xid, row, payload.encode()) for xid, row, payload in changes]
    name = JournalName(header.number, files.new_attempt(), "jrn")
    drives = files.drives_for(here.for_journal(), here.cluster, silent=here.silent())
    run(files.write(here.stores, drives, name, [*pieces, encoder.foot()], enough=enough))
