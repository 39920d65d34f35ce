"""Frees space within seconds for writes that are waiting: the `reclaim` job's subject `shortage`.

It works in short rounds, because encoding and compaction need the space that earlier rounds free.
Files still wait for the journal and for a complete successor, as in `collect`.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from objects.maintenance import rewrite
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import COLLECT, COMPACT, ENCODE, JOURNAL, Family
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import database_disks
from storage_nodes.cluster.shortage import SHORT_SEGMENTS
from storage_nodes.maintenance import layouts
from storage_nodes.models import Drive
from storage_nodes.space_policy import SHORTAGE_PASSES
from workers.handlers.segments import collect, compact, encode
from workers.helpers.holding import wait_if_held
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context

# Within this time, every reader has leased the deleted segments that it needs, and closed the rest.
READERS_S = 1.5
REWRITE_S = 1.3
JOURNAL_S = 5.0
COMPACT_BELOW = SHORTAGE_PASSES[-1]
_WORTH_BYTES = 64 << 10
# Uploads that share a segment have committed by then.
RESTED_S = 1.0
# A search for sparse segments that took several rounds stays valid this long, if no object changes.
SEARCH_VALID_S = 300.0
_START = UUID(int=0)

_IS_PAUSED = "SELECT paused FROM job_family WHERE name = %s"
_IS_ENCODING = "SELECT true FROM job WHERE family = 'encode' AND state = 'leased' AND attempts = 1"
_LAST_CHANGE = "SELECT last_value + is_called::integer FROM version_seq"
_WAS_SEARCHED = """
SELECT true FROM job_done WHERE family = 'reclaim' AND cursor #>> '{}' = %s
   AND finished BETWEEN now() - make_interval(secs => %s) AND now() LIMIT 1
"""
_STAGED = """
state = 'sealed' AND layout = 'replicated' AND starts_with(storage_policy, 'ec-')
AND drives && %s::integer[] AND id::text NOT IN (
    SELECT key FROM job WHERE family = 'encode' AND state IN ('leased', 'paused'))
ORDER BY id LIMIT 100
"""
# A row of the present or a later epoch may announce files that a job is still writing.
_REPLACED = """
SELECT r.id FROM retired_layout r JOIN segment s ON s.id = r.segment_id
 WHERE r.trashed_at IS NULL AND r.drives && %s::integer[]
   AND (s.state = 'dead' OR r.epoch < s.epoch OR r.not_before <= clock_timestamp())
   AND r.not_before <= clock_timestamp() + make_interval(secs => %s)
"""
_END_GRACE = """
UPDATE retired_layout r SET not_before = least(not_before, clock_timestamp()) FROM segment s
 WHERE r.id = ANY (%s) AND s.id = r.segment_id AND (s.lease_until > clock_timestamp()) IS NOT TRUE
"""
_AWAITS_JOURNAL = """
SELECT true FROM retired_layout WHERE id = ANY (%s) AND since >= (SELECT journal_covers()) LIMIT 1
"""
# The remains of failed attempts do not count as progress, because each round may leave more.
_TRASHED_DATA = """
SELECT true FROM retired_layout r JOIN segment s ON s.id = r.segment_id
 WHERE r.id = ANY (%s) AND r.trashed_at IS NOT NULL
   AND (r.epoch < s.epoch OR s.state = 'dead' AND s.size > 0 AND s.created < %s) LIMIT 1
"""


def relieve(cursor: str | None, context: Context) -> Iterator[Step]:
    """Run rounds until no drive is short of space, or nothing more can be freed.

    The cursor has the position of the search for sparse segments, the last change before it began,
    and its pass. Without a position, the search is complete.
    """
    wait_if_held()
    position, change, number, *_ = f"{cursor or _START}//".split("/")
    if not position:
        return
    search, done = _Search(int(number or 0), UUID(position)), 0
    began = statements.one("SELECT created FROM job WHERE id = %s", context.job_id)
    while not _is_paused(COLLECT):
        here = storage()
        if not (short := _purge_short_drives(here)):
            return
        work = _Round(here, short, context, began)
        work.bury()
        work.encode()
        if not (is_continued := search != _Search()):
            change = str(statements.one(_LAST_CHANGE))
        if is_continued or not statements.one(_WAS_SEARCHED, f"/{change}", SEARCH_VALID_S):
            search = work.compact(search)
        is_encoding = statements.one(_IS_ENCODING)
        work.free()
        if not work.has_progressed and search == _Search():
            if not is_encoding:
                if is_continued:
                    yield Step(done=done + 1, cursor=f"/{change}")
                return
            time.sleep(REWRITE_S)
        done += 1
        yield Step(done=done, cursor=f"{search.after}/{change}/{search.number}")


class _Search(NamedTuple):
    """A position in one of the passes."""

    number: int = 0
    after: UUID = _START


@dataclass
class _Round:
    here: Storage
    short: list[int]
    context: Context
    job_began: datetime
    has_progressed: bool = False

    def bury(self) -> None:
        grace_s = config().jobs.grace_s
        layouts.bury_abandoned(collect.PAGE, grace_s)
        after: UUID | None = _START
        while after is not None:
            after, unreferenced = rewrite.unnamed(after, collect.PAGE)
            for segment_id in unreferenced:
                self.has_progressed |= rewrite.bury(segment_id, grace_s)

    def encode(self) -> None:
        """Here, because their own jobs may be backing off or waiting for a worker."""
        until = clock.monotonic() + REWRITE_S
        for row in () if _is_paused(ENCODE) else layouts.segments(_STAGED, self.short):
            with suppress(NotYet, StoreError, OSError):  # its own job tries again, and reports it
                list(encode.encode(str(row.id), None, self.context))
            self.context.check()
            if clock.monotonic() > until:
                break

    def compact(self, search: _Search) -> _Search:
        """Returns where the next round continues."""
        until = clock.monotonic() + REWRITE_S
        while search.number < len(SHORTAGE_PASSES) and not _is_paused(COMPACT):
            last, sparse = rewrite.sparse(
                search.after, compact.PAGE, share=SHORTAGE_PASSES[search.number], rested_s=RESTED_S
            )
            if last is None:
                search = _Search(search.number + 1)
                continue
            sparse.sort(key=lambda one: one.named / one.size)
            has_moved = False
            for count in compact.merge(sparse, self.here, self.context, _WORTH_BYTES):
                has_moved |= bool(count)
                self.has_progressed |= has_moved
                # After a failure, the others may need the room of the sources.
                if has_moved and (not count or clock.monotonic() > until):
                    return search
                if clock.monotonic() > until:
                    break
            search = search._replace(after=last)
            if clock.monotonic() > until:
                return search
        return _Search()

    def free(self) -> None:
        """Delete replaced and dead files."""
        ids = [one for (one,) in statements.rows(_REPLACED, self.short, config().jobs.grace_s)]
        if not ids:
            return
        enqueue(JOURNAL)
        time.sleep(READERS_S)
        deadline = clock.monotonic() + JOURNAL_S
        while statements.one(_AWAITS_JOURNAL, ids) and clock.monotonic() < deadline:
            time.sleep(0.1)
        statements.changed(_END_GRACE, ids)
        list(collect.trash_due(self.here, self.context))
        _purge_short_drives(self.here)
        database_disks.Watcher().keep()  # it may share the disk, and refuse writes too
        self.has_progressed |= bool(statements.one(_TRASHED_DATA, ids, self.job_began))


def _purge_short_drives(here: Storage) -> list[int]:
    """Empty their trash and record their space. Returns those that are still short."""
    least_bytes, short = SHORT_SEGMENTS * config().coding.segment_size, []
    for drive, store in here.stores.items():
        with suppress(StoreError, OSError):  # the health loop reports a drive that fails
            space = run(store.space())
            if space.free_bytes < least_bytes and space.trash_bytes:
                run(store.empty_trash(0.0))
                space = run(store.space())
            Drive.objects.filter(pk=drive).update(
                free_bytes=space.free_bytes, trash_bytes=space.trash_bytes
            )
            if space.free_bytes < least_bytes:
                short.append(drive)
    return short


def _is_paused(family: Family) -> bool:
    return bool(statements.one(_IS_PAUSED, family.name))
