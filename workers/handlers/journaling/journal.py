"""Copies every metadata change to files on several drives, within seconds, and takes snapshots.

A round reads the changes behind the last file, writes them as the next, and then says so by
compare-and-set. Stopped in between, the next round reads the same changes again: its file bears the
same number and another random one, and duplicates are harmless. Two rounds at once differ the same
way; one of them counts.

A round ends with the first file that is not full: a file costs four drives two fsyncs each, and
what is committed while it is written goes as well into the next round's, two seconds later.

A snapshot (subject `snapshot`) is owed when the files since the last one have grown. A history
begins with one: until it is complete there is nothing its changes could follow.

Once a minute a round also tends the files. The subject `tend` does that at once: it is queued when
drives come, and whenever the files are spread less widely than they could be.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator, Iterator
from concurrent.futures import wait
from dataclasses import dataclass
from datetime import timedelta
from importlib import import_module
from typing import Any, TypeVar

from objstore_core.base import clock
from objstore_core.base.errors import QuorumNotMet
from objstore_core.base.failpoints import declare
from objstore_core.jobs import journal_placement
from objstore_core.jobs.catalogue import JOURNAL
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import copy_holds, holds
from storage_nodes.formats.shard_name import JournalName, Kind
from storage_nodes.journal import feed
from storage_nodes.journal import files as journal_files
from storage_nodes.journal import queries as rows
from storage_nodes.journal.files import COPIES, new_attempt
from storage_nodes.journal.format import FOOTER_SIZE, HEADER_SIZE, Encoder, JournalHeader, Place
from workers.handlers.journaling.journal_copies import Spreader, placements
from workers.helpers.storage import Storage, run, start, storage
from workers.runtime.context import Context
from workers.runtime.pacing import DutyCycle
from workers.runtime.registry import handles

Result = TypeVar("Result")

SNAPSHOT = "snapshot"
TEND = "tend"
EXAMINE = "examine:"
# Changes of one file, and their bytes, of which a worker holds three times as many. What is more
# goes into the next.
MOST_CHANGES = 20_000
MOST_BYTES = 20 << 20
# A snapshot pays when replaying what came since costs as much as loading it.
LEAST_BYTES = 16 << 20
# An upper estimate of a version and its extent in a snapshot.
_VERSION_BYTES = 2000
MOST_SEGMENTS = 10_000
TEND_EVERY_S = 60.0
# While files could be spread more widely.
TEND_AGAIN_S = 5.0
# How long new changes wait at most while a round tends.
COPY_EVERY_S = 2.0
# For operators to look at. Lagging consumers of the change feed extend it.
KEEP_DAYS = 3
AGAIN_AFTER_S = 2.0
# It reads the whole database, perhaps in vain again.
SNAPSHOT_AGAIN_S = 15.0
_SHARE_OF_TIME = 0.25

READ = declare("journal.read", point="C9", doc="changes are read, no file of them is written")
PUBLISHED = declare(
    "journal.published", point="C9", doc="changes are on drives, the journal's row is behind them"
)
COMPLETE = declare(
    "journal.snapshot", point="C9", doc="a snapshot is on drives, the journal's row knows of none"
)


@dataclass(frozen=True)
class Batch:
    """The next changes, encoded as one file."""

    name: JournalName
    content: bytes
    count: int
    reached: Place
    # Before compression, which is what a replay costs.
    size_bytes: int = 0


@handles(JOURNAL)
def journal(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Copy what is new; or take a snapshot."""
    if subject.startswith(EXAMINE):
        returned_drive = import_module("workers.handlers.journaling.returned_drive")
        yield from returned_drive.examine(int(subject.removeprefix(EXAMINE)), cursor)
        return
    here = storage()
    if not holds.is_compared():
        # An old copy of the database would continue the lineage of the newer one.
        raise NotYet("comparing the database with the drives", after_s=AGAIN_AFTER_S / 2)
    known = lineage(here)
    if subject == SNAPSHOT:
        if known.snapshot is None or _snapshot_is_due(known):
            try:
                done = take_snapshot(known, here, _pace(known, context))
            except QuorumNotMet as why:
                raise NotYet(why.message, after_s=SNAPSHOT_AGAIN_S) from why
            yield Step(done=done)
        return
    if known.snapshot is None:
        enqueue(JOURNAL, SNAPSHOT)
        return
    done = yield from _copy_all(here, cursor or 0)
    known = lineage(here)
    if _snapshot_is_due(known):
        # One that failed is owed by every round; the first of them says when.
        again = clock.now() + timedelta(seconds=SNAPSHOT_AGAIN_S)
        enqueue(JOURNAL, SNAPSHOT, run_at=again)
    if known.to_be_tended or subject == TEND:
        yield from _tend(known, here, done)
    if not _is_spread(here):
        if subject == TEND:
            raise NotYet("some drives took no copies of the journal", after_s=TEND_AGAIN_S)
        enqueue(JOURNAL, TEND, run_at=clock.now() + timedelta(seconds=TEND_AGAIN_S))


def _is_spread(here: Storage) -> bool:
    """Whether the recorded copies are as far apart as they can be. A missing file cannot be."""
    needed, spreader = journal_placement.needed(), Spreader(here)
    if needed is None:
        return False
    return all(spreader.is_spread(kind, drives) for kind, drives in needed if drives)


def _pace(known: rows.State, context: Context) -> Callable[[], None]:
    """A snapshot is throttled, unless a rebuild would fail without it."""
    cycle = DutyCycle(_SHARE_OF_TIME, context)
    is_urgent = known.snapshot is None or known.file_is_missing or known.schema_changed
    return cycle.check if is_urgent else cycle


def lineage(here: Storage) -> rows.State:
    """How far the journal is; a new lineage where the database is not the one that wrote the last.

    Numbers go on above whatever lies on the drives.
    """
    known = rows.state(TEND_EVERY_S)
    if known is None or not known.is_ours:
        try:
            last = run(journal_files.last_number(here.stores))
        except QuorumNotMet as why:
            raise NotYet(why.message, after_s=AGAIN_AFTER_S) from why
        rows.begin_lineage(known, last)
        known = rows.state(TEND_EVERY_S)
        assert known is not None
    return known


def _copy_all(here: Storage, done: int, *, may_end: bool = True) -> Generator[Step, None, int]:
    """What is new into files, up to the first that is not full; how many changes in all."""
    while file := copy_next(lineage(here), here):
        done += file.count
        yield Step(done=done, cursor=done if may_end else None)
        if file.count < MOST_CHANGES and file.size_bytes < MOST_BYTES:
            break
    return done


def copy_next(known: rows.State, here: Storage) -> Batch | None:
    """The next changes into one file; None when there are none."""
    batch = encode_next(known, here)
    if batch is None:
        return None
    drives = _drives_now(here, "jrn")
    held = run(journal_files.write(here.stores, drives, batch.name, [batch.content], here.avoided))
    PUBLISHED.hit()
    journal_placement.add("jrn", held, batch.name.number)
    # Somebody else may have been faster: what we wrote are duplicates then.
    rows.advance(known, batch.reached, batch.size_bytes)
    return batch


def encode_next(known: rows.State, here: Storage) -> Batch | None:
    """The file that follows `known`, not yet written; None when there are no new changes."""
    found = rows.changes(known.reached, MOST_CHANGES, MOST_BYTES)
    if not found:
        return None
    READ.hit()
    header = JournalHeader(
        kind="jrn",
        cluster=here.cluster,
        lineage=known.lineage,
        number=known.number + 1,
        after=known.reached,
        version=known.version,
    )
    encoder = Encoder(header)
    pieces = [encoder.head()]
    pieces += [encoder.entry(xid, row, payload.encode()) for xid, row, payload in found]
    pieces.append(encoder.foot())
    name = JournalName(header.number, new_attempt(), "jrn")
    size_bytes = HEADER_SIZE + encoder.length + FOOTER_SIZE
    return Batch(name, b"".join(pieces), encoder.count, Place(*found[-1][:2]), size_bytes)


def take_snapshot(known: rows.State, here: Storage, check: Callable[[], None]) -> int:
    """All rows as of now, as one file; changes go on being copied meanwhile. Returns their number.

    `check` is called often, and may raise to abandon the snapshot.
    """
    drives = _drives_now(here, "snap")
    # By name: a round that only copies changes needs none of the checks.
    snapshots = import_module("workers.handlers.journaling.snapshots")
    written = snapshots.write(known, here, drives, check)
    COMPLETE.hit()
    journal_placement.add("snap", written.holders, written.number)
    rows.finish_snapshot(known, written.number, written.size_bytes)
    if known.snapshot_bytes > LEAST_BYTES + 4 * written.size_bytes:
        rows.request_snapshot()  # the larger files can go only once there are two newer snapshots
    return int(written.rows)


def _snapshot_is_due(known: rows.State) -> bool:
    if known.schema_changed or known.file_is_missing:
        return True
    if not known.segments:
        return False
    large = known.bytes >= max(LEAST_BYTES, known.snapshot_bytes)
    is_old = known.segments >= MOST_SEGMENTS or known.snapshot_is_old
    # A snapshot lacks overwritten versions, which a file copy may have to fall back on.
    return (large or is_old or _has_shrunk(known)) and not copy_holds.current()


def _has_shrunk(known: rows.State) -> bool:
    """Whether deletes have made most of the last snapshot needless."""
    if known.snapshot_bytes < LEAST_BYTES or known.bytes < known.snapshot_bytes // 8:
        return False
    return rows.recorded_versions() * _VERSION_BYTES < known.snapshot_bytes // 4


def _drives(here: Storage, kind: Kind) -> list[int]:
    """Where such a file belongs. A snapshot goes to full drives only for lack of others."""
    able = here.for_journal()
    if kind == "snap" and len(roomy := here.writable()) >= min(COPIES.width, len(able)):
        able = roomy
    prompt = here.avoided.filter(able, COPIES.width)
    return journal_files.drives_for(prompt, here.cluster, silent=here.silent())


def _drives_now(here: Storage, kind: Kind) -> list[int]:
    if drives := _drives(here, kind):
        return drives
    raise NotYet("no drive is writable", after_s=AGAIN_AFTER_S)


def _tend(known: rows.State, here: Storage, done: int) -> Iterator[Step]:
    """What else there is to do, while new changes go on being copied."""
    copied_at = clock.monotonic()
    for is_busy in _upkeep(known, here):
        # With a cursor, the end of a time slice would cancel the copy of a large file, every time.
        yield Step(done=done, cursor=None if is_busy else done)
        if clock.monotonic() - copied_at >= COPY_EVERY_S:
            done = yield from _copy_all(here, done, may_end=not is_busy)
            copied_at = clock.monotonic()


def _upkeep(known: rows.State, here: Storage) -> Iterator[bool]:
    """Drop old changes, trash what the second newest snapshot made needless, spread the other
    files, and record where they are. Yields whether work on the drives is in progress.
    """
    mark = journal_placement.mark()
    found = yield from _beside(journal_files.listed(here.stores))
    newest = max((name.number for name in found), default=0)
    if newest > known.number + 1 and newest > lineage(here).number + 1:
        # Files this database never wrote: it is an earlier one, put back. Its changes are others.
        rows.begin_lineage(known, newest)
        return
    feed.expire_lagging()
    # Merging newer data needs the other history's files, and all changes of this one.
    may_trim = holds.may_collect()
    while may_trim and rows.drop_day(KEEP_DAYS):
        yield False
    while may_trim and rows.drop_strays(KEEP_DAYS):
        yield False
    while may_trim and rows.drop_recovery_records():
        yield False
    spreader = Spreader(here)
    # The newest snapshot and what follows it come first: a rebuild needs nothing else.
    for name in sorted(found, key=lambda name: (name.number < (known.snapshot or 0), name)):
        held = found[name]
        if known.previous_snapshot is not None and name.number < known.previous_snapshot:
            if not may_trim:
                continue
            yield from _beside(journal_files.trash(here.stores, name, held))
        elif not spreader.is_spread(name.kind, held):
            found[name] = yield from _beside(spreader.spread(name, held))
        else:
            continue
        yield False
    recorded = placements(known, found)
    journal_placement.replace(mark, recorded)
    if not all(one.drives for one in recorded):
        enqueue(JOURNAL, SNAPSHOT)
    rows.tended()


def _beside(work: Coroutine[Any, Any, Result]) -> Generator[bool, None, Result]:
    """The result of work on drives, any of which may be slow; changes have their turn meanwhile."""
    doing = start(work)
    try:
        while not wait([doing], timeout=COPY_EVERY_S).done:
            yield True
        return doing.result()
    finally:
        doing.cancel()
