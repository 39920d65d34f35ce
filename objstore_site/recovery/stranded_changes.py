"""Journals the changes that only a stranded standby has, and marks drives so that they are merged.

The store is running. `standby` is in a repeatable-read transaction, and gets no more WAL.
"""

from __future__ import annotations

from itertools import chain, groupby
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
# The primary may have dropped older changes, unless it has held them for this standby.
_LACKS_ANY = """
SELECT FROM unnest(%s::text[], %s::bigint[], %s::timestamptz[]) AS theirs (xid, id, at)
 WHERE (theirs.at > now() - make_interval(days => %s) OR %s = ANY (history_absent_standbys()))
   AND NOT EXISTS (SELECT FROM change c
                    WHERE (c.xid, c.id, c.at) = (theirs.xid::xid8, theirs.id, theirs.at))
 LIMIT 1
"""
# Transactions that are open on the standby never end there, so they hold no change back.
_NO_HORIZON = str((1 << 63) - 1)
_HAS_STANDBY = "SELECT FROM pg_stat_replication WHERE state = 'streaming'"


def are_missing(standby: Connection, primary: Connection, name: str) -> bool:
    """Whether the primary lacks any of the last changes on the standby of that host."""
    rows = standby.execute(_LATEST, [MOST_CHANGES]).fetchall()
    columns = [[row[index] for row in rows] for index in range(3)]
    return bool(rows and primary.execute(_LACKS_ANY, [*columns, KEEP_DAYS, name]).rowcount)


def journal(standby: Connection, primary: Connection) -> None:
    """Repeatable. Raises `JournalUnusable` if the drives no longer have the standby's journal."""
    here = storage()
    # It takes the marks of two drives to start the merge. But no node can register until the
    # primary has a standby, which this host becomes only afterwards. One mark holds collection.
    copies, marks = (files.ENOUGH, 2) if primary.execute(_HAS_STANDBY).rowcount else (1, 1)
    source = sources.Nodes(here.stores)
    baseline = Baseline(standby, source, lambda: None)
    for _ in chain(baseline.rows(), baseline.changes()):
        pass  # marks that no merge could follow would stop the store
    [(state,)] = standby.execute("SELECT journal_baseline()")
    lineage, number = UUID(state["lineage"]), state["number"]
    last = max(Place(int(state["xid"]), state["id"]), _end_of_files(source, lineage, number))
    limits = {"most": MOST_CHANGES, "horizon": _NO_HORIZON}
    while changes := standby.execute(queries.CHANGES, last._asdict() | limits).fetchall():
        # A higher number could be above the primary's next snapshot, and would look like a gap.
        header = JournalHeader(
            kind="jrn", cluster=here.cluster, lineage=lineage, number=number, after=last
        )
        _write(here, header, changes, copies)
        last = Place(*changes[-1][:2])
    [(history,)] = standby.execute("SELECT id FROM database_history WHERE is_current")
    known = primary.execute("SELECT position + 1 FROM database_history WHERE id = %s", [history])
    position = max([last.xid, *(row[0] for row in known)])
    mark = Mark(history=history, position=position, lineage=lineage, journaled=last.xid)
    run(marking.mark_ahead(config(), mark, marks))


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
