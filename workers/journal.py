"""Copies every metadata change to files on several drives, within seconds, and takes snapshots.

A round reads the changes behind the last file, writes them as the next, and then says so by
compare-and-set. Stopped in between, the next round reads the same changes again: its file bears the
same number and another random one, and duplicates are harmless. Two rounds at once differ the same
way; one of them counts.

A round ends with the first file that is not full: a file costs four drives two fsyncs each, and
what is committed while it is written goes as well into the next round's, two seconds later.

A snapshot (subject `snapshot`) is owed when the files since the last one have grown. A history
begins with one: until it is complete there is nothing its changes could follow.
"""

from __future__ import annotations

from collections.abc import Coroutine, Generator, Iterator
from concurrent.futures import wait
from datetime import timedelta
from typing import Any, TypeVar

from core import clock
from core.errors import QuorumNotMet
from core.failpoints import declare
from jobs.catalogue import JOURNAL
from jobs.enqueue import enqueue
from jobs.step import NotYet, Step
from journal import feed
from journal import files as journal_files
from journal import queries as rows
from journal.files import COPIES, Writing, new_attempt
from journal.format import Encoder, JournalHeader, Place
from storage_nodes.formats.shard_name import JournalName, Kind
from workers import stopping
from workers.context import Context
from workers.registry import handles
from workers.storage import Storage, run, start, storage

Result = TypeVar("Result")

SNAPSHOT = "snapshot"
# Changes of one file, and their bytes, of which a worker holds three times as many. What is more
# goes into the next.
MOST_CHANGES = 20_000
MOST_BYTES = 20 << 20
# A snapshot pays when replaying what came since costs as much as loading it.
LEAST_BYTES = 16 << 20
MOST_SEGMENTS = 10_000
TEND_EVERY_S = 60.0
# How long new changes wait at most while a round tends.
COPY_EVERY_S = 2.0
# For operators to look at. Lagging consumers of the change feed extend it.
KEEP_DAYS = 3
AGAIN_AFTER_S = 2.0
# It reads the whole database, perhaps in vain again.
SNAPSHOT_AGAIN_S = 15.0
_PIECE = 1 << 20

READ = declare("journal.read", point="C9", doc="changes are read, no file of them is written")
PUBLISHED = declare(
    "journal.published", point="C9", doc="changes are on drives, the journal's row is behind them"
)
COMPLETE = declare(
    "journal.snapshot", point="C9", doc="a snapshot is on drives, the journal's row knows of none"
)


@handles(JOURNAL)
def journal(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Copy what is new; or take a snapshot."""
    here = storage()
    known = _lineage(here)
    if subject == SNAPSHOT:
        if known.snapshot is None or _snapshot_is_due(known):
            try:
                yield from _snapshot(known, here, context)
            except QuorumNotMet as why:
                raise NotYet(why.message, after_s=SNAPSHOT_AGAIN_S) from why
        return
    if known.snapshot is None:
        enqueue(JOURNAL, SNAPSHOT)
        return
    done = yield from _copy_all(here, cursor or 0)
    known = _lineage(here)
    if _snapshot_is_due(known):
        # One that failed is owed by every round; the first of them says when.
        again = clock.now() + timedelta(seconds=SNAPSHOT_AGAIN_S)
        enqueue(JOURNAL, SNAPSHOT, run_at=again)
    if known.to_be_tended:
        yield from _tend(known, here, done)


def _lineage(here: Storage) -> rows.State:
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


def _copy_all(here: Storage, done: int) -> Generator[Step, None, int]:
    """What is new into files, up to the first that is not full; how many changes in all."""
    while file := _copy(_lineage(here), here):
        done += file.count
        yield Step(done=done, cursor=done)
        if file.count < MOST_CHANGES and file.length < MOST_BYTES:
            break
    return done


def _copy(known: rows.State, here: Storage) -> Encoder | None:
    """The next changes into one file; None when there are none."""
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
    )
    encoder = Encoder(header)
    pieces = [encoder.head()]
    pieces += [encoder.entry(xid, row, payload.encode()) for xid, row, payload in found]
    pieces.append(encoder.foot())
    name = JournalName(header.number, new_attempt(), "jrn")
    drives, content = _drives_now(here, "jrn"), [b"".join(pieces)]
    run(journal_files.write(here.stores, drives, name, content, here.avoided.add))
    PUBLISHED.hit()
    # Somebody else may have been faster: what we wrote are duplicates then.
    rows.advance(known, Place(found[-1][0], found[-1][1]), encoder.length)
    return encoder


def _snapshot(known: rows.State, here: Storage, context: Context) -> Iterator[Step]:
    """All rows as of now, as one file; changes go on being copied meanwhile."""
    drives = _drives_now(here, "snap")
    after = rows.take_number(known)
    if after is None:
        raise NotYet("another journal job ran concurrently", after_s=AGAIN_AFTER_S)
    number = known.number + 1
    header = JournalHeader(
        kind="snap", cluster=here.cluster, lineage=known.lineage, number=number, after=after
    )
    encoder, done = Encoder(header), 0
    source = rows.Snapshot()
    writing: Writing | None = None
    try:
        name = JournalName(number, new_attempt(), "snap")
        writing = run(Writing.begin(here.stores, drives, name, here.avoided.add))
        first = f'{{"kind":"snapshot","body":{source.about}}}'.encode()
        pieces, held = [encoder.head(), encoder.entry(0, 0, first)], 0
        for batch in source.rows():
            for table, row in batch:
                done += 1
                payload = f'{{"kind":"{table}","body":{row}}}'.encode()
                pieces.append(encoder.entry(0, done, payload))
                held += len(payload)
            if held >= _PIECE:
                run(writing.append([b"".join(pieces)]))
                pieces, held = [], 0
                # One unit, however long it takes: only the session that began it sees its moment.
                context.check()
                if stopping.is_requested():
                    raise NotYet("the worker is stopping", after_s=AGAIN_AFTER_S)
        run(writing.append([b"".join([*pieces, encoder.foot()])]))
        context.check()
        run(writing.publish())
        writing = None
    finally:
        source.close()
        if writing is not None:
            run(writing.abandon())
    COMPLETE.hit()
    rows.finish_snapshot(known, number, encoder.length)
    yield Step(done=done)


def _snapshot_is_due(known: rows.State) -> bool:
    if known.schema_changed:
        return True
    if not known.segments:
        return False
    large = known.bytes >= max(LEAST_BYTES, known.snapshot_bytes)
    return large or known.segments >= MOST_SEGMENTS or known.snapshot_is_old


def _drives(here: Storage, kind: Kind) -> list[int]:
    """Where such a file belongs. Full drives take changes, a snapshot needs room."""
    able = here.writable() if kind == "snap" else here.for_journal()
    prompt = here.avoided.filter(able, COPIES.width)
    return journal_files.drives_for(prompt, here.cluster, silent=here.silent())


def _drives_now(here: Storage, kind: Kind) -> list[int]:
    if drives := _drives(here, kind):
        return drives
    raise NotYet("no drive is writable", after_s=AGAIN_AFTER_S)


def _tend(known: rows.State, here: Storage, done: int) -> Iterator[Step]:
    """What else there is to do, while new changes go on being copied."""
    copied_at = clock.monotonic()
    for _ in _upkeep(known, here):
        yield Step(done=done, cursor=done)
        if clock.monotonic() - copied_at >= COPY_EVERY_S:
            done = yield from _copy_all(here, done)
            copied_at = clock.monotonic()


def _upkeep(known: rows.State, here: Storage) -> Iterator[None]:
    """Drop old changes, trash what the second newest snapshot made needless, copy what has lost
    copies.
    """
    found = yield from _beside(journal_files.listed(here.stores))
    newest = max((name.number for name in found), default=0)
    if newest > known.number + 1 and newest > _lineage(here).number + 1:
        # Files this database never wrote: it is an earlier one, put back. Its changes are others.
        rows.begin_lineage(known, newest)
        return
    feed.expire_lagging()
    while rows.drop_day(KEEP_DAYS):
        yield
    while rows.drop_strays(KEEP_DAYS):
        yield
    for name, held in sorted(found.items()):
        if known.previous_snapshot is not None and name.number < known.previous_snapshot:
            yield from _beside(journal_files.trash(here.stores, name, held))
        elif len(held) < COPIES.width and set(wanted := _drives(here, name.kind)) - held:
            yield from _beside(journal_files.mend(here.stores, name, held, wanted))
        else:
            continue
        yield
    rows.tended()


def _beside(work: Coroutine[Any, Any, Result]) -> Generator[None, None, Result]:
    """The result of work on drives, any of which may be slow; changes have their turn meanwhile."""
    doing = start(work)
    try:
        while not wait([doing], timeout=COPY_EVERY_S).done:
            yield
        return doing.result()
    finally:
        doing.cancel()
