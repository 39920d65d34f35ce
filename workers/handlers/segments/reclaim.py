"""Frees space now: seals, encodes, compacts and collects everything, then empties the trash.

Replaced files still get their grace period, and stay until the journal records their replacement.
"""

import logging
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import UUID

from objects.maintenance import rewrite
from objects.tiers import copies
from objstore_core.base.config import config
from objstore_core.base.errors import (
    StoreError,
)
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import RECLAIM
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster.shortage import SUBJECT as SHORTAGE
from storage_nodes.maintenance import layouts
from storage_nodes.models import Drive
from workers.handlers.segments import collect, compact, encode, shortage
from workers.helpers.holding import wait_if_held
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

# With this much live, 6+3 data takes less than 1.6 times its size.
COMPACT_BELOW = 0.95
WAIT_S = 1.0

# Encodes that can proceed: not paused, not failing and not waiting for drives or copies.
_ENCODING = """
SELECT count(*) FROM job
 WHERE family = 'encode' AND created <= %s AND state IN ('ready', 'leased')
   AND (last_error IN ('', %s) OR starts_with(last_error, 'being merged'))
   AND NOT EXISTS (SELECT FROM job_family WHERE name = 'encode' AND paused)
"""
_RETIRED = """
SELECT count(*) FROM retired_layout WHERE trashed_at IS NULL AND not_before <= %s::timestamptz + %s
"""
_RETRY_FAILED = """
UPDATE retired_layout SET not_before = now()
 WHERE trashed_at IS NULL AND claimed_at > now() - make_interval(secs => 2 * %s)
"""


@dataclass(frozen=True)
class _Phase:
    """When the phase began, by the database's clock, and the segment it has reached."""

    began: str
    after: UUID
    here: Storage
    context: Context


@handles(RECLAIM)
def reclaim(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Progress counts phases."""
    if subject == SHORTAGE:
        yield from shortage.relieve(cursor, context)
        return
    here, start = storage(), str(UUID(int=0))
    phases = (_seal, _encode, _compact, _bury, _trash, _purge)
    done, began, after = cursor or (0, _now(), start)
    yield Step(done=done, total=len(phases), cursor=[done, began, after])
    for phase in phases[done:]:
        wait_if_held()
        for reached in phase(_Phase(began, UUID(after), here, context)):
            yield Step(done=done, total=len(phases), cursor=[done, began, str(reached)])
        done, began, after = done + 1, _now(), start
        yield Step(done=done, total=len(phases), cursor=[done, began, after])


def _now() -> str:
    return str(statements.one("SELECT clock_timestamp()::text"))


def _seal(phase: _Phase) -> Iterable[UUID]:
    if layouts.seal_open("created <= %s", phase.began):
        raise NotYet("sealing open segments", after_s=WAIT_S)
    return ()


def _encode(phase: _Phase) -> Iterable[UUID]:
    if left := statements.one(_ENCODING, phase.began, encode.CHANGED):
        raise NotYet(f"{counted(left, 'segment')} being encoded", after_s=WAIT_S)
    return ()


def _compact(phase: _Phase) -> Iterator[UUID]:
    after = phase.after
    while True:
        # Only segments from before this phase, once the uploads that share them have committed.
        age = abs(statements.one("SELECT clock_timestamp() - %s::timestamptz", phase.began))
        if age.total_seconds() < min(WAIT_S, config().jobs.compact_after_s):
            raise NotYet("waiting for uploads to commit", after_s=WAIT_S)
        last, sparse = rewrite.sparse(
            after, compact.PAGE, share=COMPACT_BELOW, rested_s=age.total_seconds()
        )
        if last is None:
            return
        for count in compact.merge(sparse, phase.here, phase.context):
            # Resuming before a segment that cannot be compacted would try it forever.
            if count:
                yield after
        after = last
        yield after


def _bury(phase: _Phase) -> Iterator[UUID]:
    after, grace_s = phase.after, config().jobs.grace_s
    while layouts.bury_abandoned(collect.BATCH, grace_s):
        yield after
    while True:
        last, unreferenced = rewrite.unnamed(after, collect.PAGE)
        if last is None:
            return
        for segment_id in unreferenced:
            rewrite.bury(segment_id, grace_s)
            yield segment_id
        after = last
        yield after


def _trash(phase: _Phase) -> Iterator[UUID]:
    for _ in collect.trash_due(phase.here, phase.context):
        yield phase.after
    if statements.one(_RETIRED, phase.began, timedelta(seconds=config().jobs.grace_s)):
        raise NotYet("waiting for the grace period and the journal", after_s=WAIT_S)


def _purge(phase: _Phase) -> Iterable[UUID]:
    copies.empty_trash()
    for drive, store in phase.here.stores.items():
        try:
            run(store.empty_trash(0.0))
            space = run(store.space())
        except (StoreError, OSError) as error:
            log.warning("Trash purge failed", extra={"drive": drive, "why": str(error)})
        else:
            Drive.objects.filter(pk=drive).update(trash_bytes=space.trash_bytes)
    # A shard that did not fit into the trash is unlinked by the first attempt after a purge.
    if statements.changed(_RETRY_FAILED, collect.AGAIN_AFTER_S):
        for _ in collect.trash_due(phase.here, phase.context):
            yield phase.after
