"""Journals the changes that only a stranded standby has, and marks drives so that they are merged.

The store is running. `standby` is in a repeatable-read transaction, and gets no more WAL.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from enum import Enum, auto
from itertools import chain, groupby
from typing import Any, NamedTuple
from uuid import UUID

import msgspec
from psycopg.types.json import Jsonb

from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from objstore_core.tenants.policy import recovered_keys
from storage_nodes.cluster import marking
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files, newer_rules, queries
from storage_nodes.journal.checking import sources
from storage_nodes.journal.checking.baseline import Baseline
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.format import Encoder, Entry, JournalHeader, Place
from storage_nodes.node.history_mark import Mark
from workers.handlers.journaling.journal import KEEP_DAYS, MOST_CHANGES
from workers.helpers.storage import Storage, run, storage

_LATEST = "SELECT xid::text, id, at FROM change c ORDER BY c.xid DESC, id DESC LIMIT %s"
_THEIRS = "unnest(%(xids)s::text[], %(ids)s::bigint[], %(times)s::timestamptz[]) t (xid, id, at)"
# The primary may have dropped older changes, unless it has held them for this standby.
_LACKING = f"""
SELECT xid, id, t.at > now() - make_interval(days => %(days)s) FROM {_THEIRS}
 WHERE NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id, c.at) = (t.xid::xid8, t.id, t.at))
"""
_HISTORY = "SELECT id FROM database_history WHERE is_current"
_POSITION = "SELECT position FROM database_history WHERE id = %s"
# No client has asked for the others, so they are not worth the pause of a merge.
_OF_CLIENTS = """
SELECT kind, bucket_id::text, key, body FROM change c
  JOIN unnest(%s::text[], %s::bigint[]) t (xid, id) ON (c.xid, c.id) = (t.xid::xid8, t.id)
 WHERE kind NOT IN ('segment', 'move')
   AND coalesce(body ->> 'table', '') NOT IN ('daily_traffic', 'clock_state', 'event_checkpoint')
 ORDER BY seq, c.id
"""
# The last change that a client made to the null version of each key, on the primary alone.
_LAST_OWN_CHANGE = f"""
SELECT DISTINCT ON (bucket_id, key) kind, bucket_id::text, key, body - 'extents' FROM change c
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


class Origin(Enum):
    """What the copy was when it got its last changes."""

    STANDBY = auto()
    # Its last commits were probably never answered.
    PRIMARY = auto()
    # Either, before a recovery. It may have gone on serving after that began.
    FORMER_EPOCH = auto()


class Difference(NamedTuple):
    needs_merge: bool
    # Whether a database without the changes could allow a request that it should refuse.
    restricts: bool = False
    # The ids of the copy's versions that clients have since deleted or written again.
    superseded: frozenset[str] = frozenset()
    # Those that clients have replaced with other content, and that are kept under another key.
    displaced: frozenset[str] = frozenset()


class _Change(NamedTuple):
    kind: str
    bucket: str
    key: str
    body: dict[str, Any]


def compare(
    standby: Connection, primary: Connection, origin: Origin, *, is_awaited: bool = False
) -> Difference:
    """Which of the copy's last changes the primary lacks."""
    if not (rows := standby.execute(_LATEST, [MOST_CHANGES]).fetchall()):
        return Difference(False)
    xids, ids, times = map(list, zip(*rows, strict=True))
    theirs = {"xids": xids, "ids": ids, "times": times}
    found = primary.execute(_LACKING, theirs | {"days": KEEP_DAYS}).fetchall()
    lacking = [(xid, row) for xid, row, is_recent in found if is_recent or is_awaited]
    if origin is Origin.FORMER_EPOCH:
        missing = [(xid, row) for xid, row, _ in found]
        shared = {(xid, row) for xid, row, _ in rows} - set(missing)
        lacking = _beyond_recovery(missing, shared, _position(standby, primary)[1])
    if not lacking:
        return Difference(False)
    chosen = list(map(list, zip(*lacking, strict=True)))
    changes = [_Change(*row) for row in standby.execute(_OF_CLIENTS, chosen)]
    restricts = any(map(_may_restrict, changes))
    if origin is Origin.FORMER_EPOCH:
        return Difference(bool(changes) or len(lacking) == MOST_CHANGES, restricts)
    unversioned = [one for one in changes if one.kind in _OF_VERSIONS and one.body.get("is_null")]
    keys = {
        "buckets": [one.bucket for one in unversioned],
        "keys": [one.key for one in unversioned],
    }
    found = primary.execute(
        _LAST_OWN_CHANGE, theirs | keys | {"xid": xids[-1], "id": ids[-1]}
    ).fetchall()
    later = {(one.bucket, one.key): one for one in map(_Change._make, found)}
    superseded, displaced = _overwritten(unversioned, later, origin)
    obsolete = sum(
        one in unversioned and (one.bucket, one.key) in later
        if one.kind == "delete"
        else _is_about(one.kind, one.body, superseded)
        for one in changes
    )
    needs_merge = obsolete < len(changes) or len(lacking) == MOST_CHANGES
    return Difference(needs_merge, restricts, superseded, displaced)


def _beyond_recovery(
    missing: list[tuple[str, int]], shared: set[tuple[str, int]], position: int
) -> list[tuple[str, int]]:
    """A rebuild, a restore and a merge record how far they knew a history, but not its changes."""
    if any(int(xid) >= position for xid, _ in shared):
        return missing
    return [(xid, row) for xid, row in missing if int(xid) > position]


def _position(standby: Connection, primary: Connection) -> tuple[UUID, int]:
    """The copy's history, and how far the primary knows it."""
    [(history,)] = standby.execute(_HISTORY)
    return history, max((row[0] for row in primary.execute(_POSITION, [history])), default=0)


def _may_restrict(change: _Change) -> bool:
    entry = Entry(0, 0, json.dumps(change._asdict()).encode())
    return newer_rules.may_restrict(entry, has_bucket=lambda _: True)


def _overwritten(
    changes: list[_Change], later: Mapping[tuple[str, str], _Change], origin: Origin
) -> tuple[frozenset[str], frozenset[str]]:
    """The superseded and the displaced versions. These changes precede the primary's own.

    A standby's write that was replaced is neither, so the merge reports it as a conflict.
    """
    last = {(one.bucket, one.key): one for one in changes if one.kind in (*_WRITES, "delete")}
    superseded, displaced = set[str](), set[str]()
    for one in changes:
        if one.kind not in _WRITES or not (own := later.get((one.bucket, one.key))):
            continue
        if own.kind == "delete":
            superseded.add(one.body["id"])
        elif origin is Origin.PRIMARY:
            is_repeated = all(one.body.get(name) == own.body.get(name) for name in ("etag", "size"))
            is_current = last[one.bucket, one.key] is one and "marker" not in (one.kind, own.kind)
            (displaced if is_current and not is_repeated else superseded).add(one.body["id"])
    return frozenset(superseded), frozenset(displaced)


def _is_about(kind: str, body: dict[str, Any], versions: Collection[str]) -> bool:
    return kind in _OF_VERSIONS and body["id"] in versions


def journal(standby: Connection, primary: Connection, difference: Difference) -> Mark:
    """Journal the changes and mark one drive, which holds collection. Repeatable.

    Raises `JournalUnusable` if the drives no longer have the standby's journal.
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
        edited = ((xid, row, _edited(payload, difference)) for xid, row, payload in changes)
        if kept := [one for one in edited if one[2]]:
            # A higher number could be above the primary's next snapshot, and would look like a gap.
            header = JournalHeader(
                kind="jrn", cluster=here.cluster, lineage=lineage, number=number, after=last
            )
            _write(here, header, kept)
            last = Place(*kept[-1][:2])
    history, known = _position(standby, primary)
    position = max(last.xid, known + 1)
    mark = Mark(history=history, position=position, lineage=lineage, journaled=last.xid)
    mark_drives(primary, mark, 1)
    return mark


def mark_drives(primary: Connection, mark: Mark, drives: int) -> None:
    """Give that many drives the mark, unless the database has taken its history in meanwhile."""
    [(is_covered,)] = primary.execute(
        "SELECT history_covers(%s)", [Jsonb(msgspec.to_builtins(mark))]
    )
    if not is_covered:
        run(marking.mark_ahead(config(), mark, drives))


def _edited(payload: str, difference: Difference) -> str:
    """The change as it is journaled; empty if it is left out."""
    entry = json.loads(payload)
    if _is_about(entry["kind"], entry["body"], difference.superseded):
        return ""
    if _is_about(entry["kind"], entry["body"], difference.displaced):
        key = recovered_keys.name(entry["key"], UUID(entry["body"]["id"]))
        return json.dumps(entry | {"key": key})
    return payload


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


def _write(here: Storage, header: JournalHeader, changes: list[tuple[int, int, str]]) -> None:
    encoder = Encoder(header)
    pieces = [encoder.head()]
    pieces += [encoder.entry(xid, row, payload.encode()) for xid, row, payload in changes]
    name = JournalName(header.number, files.new_attempt(), "jrn")
    drives = files.drives_for(here.for_journal(), here.cluster, silent=here.silent())
    run(files.write(here.stores, drives, name, [*pieces, encoder.foot()], enough=1))
