"""Journals the changes that only a stranded standby has, and marks drives so that they are merged.

The store is running. `standby` is in a repeatable-read transaction, and gets no more WAL.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from enum import Enum, auto
from itertools import chain
from typing import Any, NamedTuple
from uuid import UUID

import msgspec
from psycopg.types.json import Jsonb

from buckets.access_levels import FREQUENT
from buckets.storage_classes import STANDARD
from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from objstore_core.tenants.policy import recovered_keys
from objstore_site.recovery import ancestry, journal_tail
from objstore_site.recovery.journal_source import AllDrives
from storage_nodes.cluster import marking
from storage_nodes.journal import continuations, files, newer_rules
from storage_nodes.journal.checking import sources
from storage_nodes.journal.checking.baseline import Baseline
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable
from storage_nodes.journal.format import Encoder, Entry, JournalHeader, Place
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.history import Visible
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
_KNOWN_DRIVES = """
SELECT id FROM drive d WHERE state <> 'removed' AND NOT EXISTS (
    SELECT FROM drive_coverage WHERE drive_id = d.id AND journal_number IS NOT NULL)
"""
_HISTORY = "SELECT id FROM database_history WHERE is_current"
_POSITION = "SELECT position FROM database_history WHERE id = %s"
# Whether a move belongs to a RestoreObject request.
_IS_RESTORE = f"""(body #> '{{set,tiering}}' ?| '{{restore_days,restored_until}}'
    OR body #>> '{{set,tiering,target}}' = '{STANDARD}'
    OR body #>> '{{set,tiering,next_level}}' = '{FREQUENT}')"""
# No client has asked for the others, so they are not worth the pause of a merge.
_OF_CLIENTS = f"""
SELECT kind, bucket_id::text, key, body, c.xid::text::bigint, c.id FROM change c
  JOIN unnest(%s::text[], %s::bigint[]) t (xid, id) ON (c.xid, c.id) = (t.xid::xid8, t.id)
 WHERE kind <> 'segment' AND (kind <> 'move' OR {_IS_RESTORE})
   AND coalesce(body ->> 'table', '') NOT IN ('daily_traffic', 'clock_state', 'event_checkpoint')
 ORDER BY seq, c.id
"""
# The changes that clients made to the null version of each key, on the primary alone. A rebuilt
# one has lower transaction ids, so its own histories count too.
_OWN_CHANGES = f"""
SELECT kind, bucket_id::text, key,
       jsonb_build_object('etag', body -> 'etag', 'size', body -> 'size'), 0, 0 FROM change c
  JOIN unnest(%(buckets)s::uuid[], %(keys)s::text[]) k (bucket_id, key) USING (bucket_id, key)
 WHERE ((c.xid, c.id) > (%(xid)s::xid8, %(id)s) OR c.id >= (
            SELECT min(first_change) FROM database_history
             WHERE number > 0 AND id <> ALL (%(histories)s::uuid[])))
   AND kind IN ('put', 'complete', 'marker', 'delete')
   AND (body -> 'is_null')::boolean AND context ->> 0 IS DISTINCT FROM 'lifecycle'
   AND NOT EXISTS (SELECT FROM {_THEIRS} WHERE (c.xid, c.id, c.at) = (t.xid::xid8, t.id, t.at))
 ORDER BY seq
"""
_WRITES = ("put", "complete", "marker")
_OF_VERSIONS = (*_WRITES, "amend", "move", "delete")
# Two members that continue one journal at once would make it unusable. The session's end frees it.
_TAKE_TURN = "SELECT pg_advisory_lock(hashtextextended('objstore stranded changes', 0))"


class Origin(Enum):
    """What the copy was when it got its last changes."""

    STANDBY = auto()
    # Its last commits were probably never answered.
    PRIMARY = auto()


class Difference(NamedTuple):
    needs_merge: bool
    # Whether a database without the changes could allow a request that it should refuse.
    restricts: bool = False
    # The ids of the copy's versions that it has replaced itself, or clients have written again.
    superseded: frozenset[str] = frozenset()
    # Those whose key clients have since deleted or overwritten. They are kept under another key.
    displaced: frozenset[str] = frozenset()
    # The ids and keys of the changes to both, if the journal seemed to lack their write.
    edited: frozenset[tuple[int, str]] = frozenset()


class _Change(NamedTuple):
    kind: str
    bucket: str
    key: str
    body: dict[str, Any]
    xid: int
    id: int

    @property
    def is_of_null_version(self) -> bool:
        return self.kind in _OF_VERSIONS and bool(self.body.get("is_null"))


def compare(
    standby: Connection, primary: Connection, origin: Origin, *, is_awaited: bool = False
) -> Difference:
    """Which of the last changes of a member's copy the primary lacks."""
    theirs, missing = _missing(standby, primary)
    lacking = [place for place, is_recent in missing.items() if is_recent or is_awaited]
    return _difference(standby, primary, origin, theirs, lacking, lacking, own=())


def compare_former(
    copy: Connection, primary: Connection, own: Sequence[Directory] = (), *, has_journaled: bool
) -> Difference:
    """The same for a copy from before a recovery, whose node does not serve its `own` drives yet.

    `has_journaled` if the journal may end with what an earlier attempt has taken from this copy.
    """
    theirs, missing = _missing(copy, primary)
    places = map(Place, map(int, theirs["xids"]), theirs["ids"])
    times = dict(zip(places, theirs["times"], strict=True))
    shared = times.keys() - missing.keys()
    lacking = list(missing)
    if shared:  # the primary has trimmed the changes that precede these, unless a clock was wrong
        oldest, last = min(times[one] for one in shared), max(shared)
        lacking = [one for one in missing if times[one] >= oldest or one > last]
    position = _position(copy, primary)[1]
    if lacking and not any(one.xid >= position for one in shared):
        # A recovery has no rows for the changes that it took from the journal, or took back. Its
        # position alone is no evidence, because it also accepts marks beyond the journal.
        if ancestry.has_left_behind(copy, primary, max(times.values())):
            unjournaled = set[Place]()  # it had them, and has since been trimmed or rebuilt
        else:
            drives = AllDrives(primary, storage().stores, own)
            unjournaled = _unjournaled(copy, primary, drives, lacking, has_journaled)
        lacking = [one for one in lacking if one.xid > position or one in unjournaled]
    # The merge goes by that position too, and would not keep a replaced write below it.
    return _difference(copy, primary, Origin.PRIMARY, theirs, list(missing), lacking, own=own)


def _difference(
    standby: Connection,
    primary: Connection,
    origin: Origin,
    theirs: dict[str, list[Any]],
    missing: list[Place],
    lacking: list[Place],
    *,
    own: Sequence[Directory],
) -> Difference:
    """`lacking` are those of the `missing` changes that the primary may never have had."""
    if not lacking:
        return Difference(False)
    unversioned = [one for one in _of_clients(standby, missing) if one.is_of_null_version]
    later: dict[tuple[str, str], list[_Change]] = {}
    if unversioned:
        buckets, keys = zip(*{(one.bucket, one.key) for one in unversioned}, strict=True)
        wanted = {"buckets": list(buckets), "keys": list(keys)}
        wanted["histories"] = [row[0] for row in standby.execute("SELECT id FROM database_history")]
        oldest = {"xid": theirs["xids"][-1], "id": theirs["ids"][-1]}
        for one in map(_Change._make, primary.execute(_OWN_CHANGES, theirs | wanted | oldest)):
            later.setdefault((one.bucket, one.key), []).append(one)
    changes = _of_clients(standby, lacking)
    if later:
        for key in _journaled_keys(standby, AllDrives(primary, storage().stores, own), changes):
            later.pop(key, None)  # what follows a write in the journal must stay as it is
    superseded, displaced = _overwritten(unversioned, later, origin)
    obsolete = sum(
        one.is_of_null_version and (one.bucket, one.key) in later
        if one.kind == "delete"
        else _is_about(one.kind, one.body, superseded)
        for one in changes
    )
    needs_merge = obsolete < len(changes) or len(lacking) == MOST_CHANGES
    written = {one.body["id"] for one in changes if one.kind in _WRITES} & (superseded | displaced)
    edited = frozenset(
        (one.id, one.key) for one in changes if _is_about(one.kind, one.body, written)
    )
    return Difference(needs_merge, any(map(_may_restrict, changes)), superseded, displaced, edited)


def _journaled_keys(
    copy: Connection, drives: AllDrives, changes: list[_Change]
) -> set[tuple[str, str]]:
    """The buckets and keys under which the journal already has one of these writes."""
    [(state,)] = copy.execute("SELECT journal_baseline()")
    if state is None:
        return set()
    recorded = Place(int(state["xid"]), state["id"])
    keys = journal_tail.read(copy, drives, state).keys
    return {
        (one.bucket, one.key)
        for one in changes
        if one.kind in _WRITES and one.is_of_null_version
        if ((one.xid, one.id) <= recorded or keys.get(one.id) == one.key)
    }


def _missing(
    standby: Connection, primary: Connection
) -> tuple[dict[str, list[Any]], dict[Place, bool]]:
    """The copy's last changes, and whether each that the primary has no row for is recent."""
    rows = standby.execute(_LATEST, [MOST_CHANGES]).fetchall()
    theirs = {name: [row[at] for row in rows] for at, name in enumerate(("xids", "ids", "times"))}
    found = primary.execute(_LACKING, theirs | {"days": KEEP_DAYS})
    return theirs, {Place(int(xid), row): is_recent for xid, row, is_recent in found}


def _of_clients(standby: Connection, places: list[Place]) -> list[_Change]:
    chosen = [[str(one.xid) for one in places], [one.id for one in places]]
    return [_Change(*row) for row in standby.execute(_OF_CLIENTS, chosen)]


def _unjournaled(
    copy: Connection,
    primary: Connection,
    drives: AllDrives,
    places: list[Place],
    has_journaled: bool,
) -> set[Place]:
    """Those that the recovery may not have found in the copy's journal."""
    [(state,)] = copy.execute("SELECT journal_baseline()")
    if state is None:
        return set(places)
    recent = {one for one in places if one > Place(int(state["xid"]), state["id"])}
    if has_journaled or not recent:
        return recent
    if state["snapshot"] in {name.number for name in drives.served.list()}:
        journaled = journal_tail.read(copy, drives.served, state).keys
        replaced = journal_tail.replaced_up_to(drives.served, state)
        return {one for one in recent if one.id not in journaled and one > replaced}
    if ancestry.has_kept_journal(primary, state["number"]):
        return recent
    known = {row[0] for row in primary.execute(_KNOWN_DRIVES)}
    if known & drives.absent.keys() or not drives.served.is_complete:
        raise drives.unreachable()
    return set()  # later snapshots have replaced it, even if an absent drive still has it


def _position(standby: Connection, primary: Connection) -> tuple[UUID, int]:
    """The copy's history, and how far the primary knows it."""
    [(history,)] = standby.execute(_HISTORY)
    return history, max((row[0] for row in primary.execute(_POSITION, [history])), default=0)


def _may_restrict(change: _Change) -> bool:
    entry = Entry(0, 0, json.dumps(change._asdict()).encode())
    return newer_rules.may_restrict(entry, has_bucket=lambda _: True)


def _overwritten(
    changes: list[_Change], later: Mapping[tuple[str, str], list[_Change]], origin: Origin
) -> tuple[frozenset[str], frozenset[str]]:
    """The superseded and the displaced versions. These changes precede the primary's own.

    Content that the primary never had is kept even after a delete, which may be half of a move.
    A standby's write that was replaced is neither, so the merge reports it as a conflict.
    """
    last = {(one.bucket, one.key): one for one in changes if one.kind in (*_WRITES, "delete")}
    superseded, displaced = set[str](), set[str]()
    for one in changes:
        if one.kind not in _WRITES or not (own := later.get((one.bucket, one.key))):
            continue
        if origin is Origin.STANDBY and own[-1].kind != "delete":
            continue
        content = {name: one.body.get(name) for name in ("etag", "size")}
        is_repeated = any(other.kind != "marker" and other.body == content for other in own)
        is_current = last[one.bucket, one.key] is one and one.kind != "marker"
        (displaced if is_current and not is_repeated else superseded).add(one.body["id"])
    return frozenset(superseded), frozenset(displaced)


def _is_about(kind: str, body: dict[str, Any], versions: Collection[str]) -> bool:
    return kind in _OF_VERSIONS and body["id"] in versions


def journal(
    standby: Connection, primary: Connection, difference: Difference, own: Sequence[Directory] = ()
) -> Mark:
    """Journal the changes and mark one drive, which holds collection. Repeatable.

    `own` are this host's drives, if its node is not running. Raises `JournalUnreachable` if an
    absent drive may have the standby's journal, and `JournalUnusable` if no merge is possible.
    """
    if not ancestry.has_own_changes(standby, primary):
        raise JournalUnusable("The primary no longer has all its changes since they diverged.")
    primary.execute(_TAKE_TURN)
    here = storage()
    source = AllDrives(primary, here.stores, own)
    snapshot = _find_journal(standby, source)
    [(state,)] = standby.execute("SELECT journal_baseline()")
    lineage, tail = UUID(state["lineage"]), journal_tail.read(standby, source, state)
    last = tail.end
    # A file that has appeared since the comparison has these unedited, so they are overridden.
    tail = tail._replace(keys=dict(tail.keys.items() - difference.edited))
    changes = journal_tail.continuation(standby, state, tail, snapshot)
    edited = ((xid, row, _edited(payload, difference)) for xid, row, payload in changes)
    for batch in journal_tail.batches(edited):
        # A higher number could be above the primary's next snapshot, and would look like a gap.
        header = JournalHeader(
            kind="jrn", cluster=here.cluster, lineage=lineage, number=state["number"], after=last
        )
        _write(here, header, batch)
        last = Place(*batch[-1][:2])
    history, known = _position(standby, primary)
    position = max(last.xid, known + 1)
    mark = Mark(history=history, position=position, lineage=lineage, journaled=last.xid)
    mark_drives(primary, mark, 1)
    return mark


def _find_journal(copy: Connection, drives: AllDrives) -> Visible:
    """What the snapshot of the copy's journal contains."""
    with suppress(JournalUnusable):  # other drives may have the remains of a failed snapshot
        return _verify_journal(copy, drives.served)
    try:
        return _verify_journal(copy, drives)
    except JournalUnreachable:
        raise drives.unreachable() from None


def _verify_journal(copy: Connection, source: sources.Source) -> Visible:
    baseline = Baseline(copy, source, lambda: None)
    for _ in chain(baseline.rows(), baseline.changes()):
        pass  # marks that no merge could follow would stop the store
    return Visible.parse(baseline.about["visible"])


def mark_drives(primary: Connection, mark: Mark, drives: int) -> None:
    """Give that many drives the mark, unless the database has taken its history in meanwhile.

    With more than one, the store refuses requests until it has merged.
    """
    [(is_covered,)] = primary.execute(
        "SELECT history_covers(%s)", [Jsonb(msgspec.to_builtins(mark))]
    )
    if is_covered:
        return
    if drives > 1:
        run(marking.require_merge(config(), mark))
    else:
        run(marking.mark_ahead(config(), mark, drives))


def _edited(payload: str, difference: Difference) -> str:
    """The change as it is journaled. It overrides the original, which an absent drive may have."""
    entry = json.loads(payload)
    if _is_about(entry["kind"], entry["body"], difference.superseded):
        return continuations.omitted(entry)
    if _is_about(entry["kind"], entry["body"], difference.displaced):
        key = recovered_keys.name(entry["key"], UUID(entry["body"]["id"]))
        return continuations.displaced(entry, key)
    return payload


def _write(here: Storage, header: JournalHeader, changes: list[tuple[int, int, str]]) -> None:
    encoder = Encoder(header)
    pieces = [encoder.head()]
    pieces += [encoder.entry(xid, row, payload.encode()) for xid, row, payload in changes]
    name = files.new_continuation(header.number)
    drives = files.drives_for(here.for_journal(), here.cluster, silent=here.silent())
    run(files.write(here.stores, drives, name, [*pieces, encoder.foot()], enough=1))
