"""The change feed: committed changes in batches, at least once, for each named consumer.

A consumer either gets every change after its cursor or `ResyncRequired`, never a silent gap.
See docs/change-feed.md.
"""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Collection
from dataclasses import dataclass
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, NoSuchEntity, ResyncRequired
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements, trail
from objstore_core.jobs.models import FeedCursor
from storage_nodes.journal import changes, registry, timelines
from storage_nodes.journal.format import Place

log = logging.getLogger("journal.feed")

MAX_BATCH = 10_000
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,199}")

# Unwanted kinds count towards the limit, so that a read is bounded and the cursor passes them.
# Extents can take megabytes, and are out of date once compaction has moved the data.
_READ = """
SELECT xid::text::bigint, id, CASE WHEN kind = ANY (%(kinds)s)
    AND (%(bucket)s::uuid IS NULL OR bucket_id = %(bucket)s) THEN json_build_object(
    'kind', kind, 'at', at, 'bucket', bucket_id, 'key', key, 'seq', seq, 'context', context,
    'body', body - 'extents')::text END
FROM change c
WHERE (xid, id) > (%(xid)s::text::xid8, %(id)s) AND xid < %(horizon)s::text::xid8
ORDER BY c.xid, c.id LIMIT %(limit)s
"""
_ADVANCE = """
UPDATE feed_cursor SET xid = %(xid)s, change_id = %(id)s, updated = now()
WHERE name = %(name)s AND generation = %(generation)s AND (xid, change_id) < (%(xid)s, %(id)s)
"""
# The journal job runs this, and must not wait for a consumer's transaction.
_EXPIRE_LAGGING = """
UPDATE feed_cursor
SET state = 'expired', reason = %(reason)s, generation = gen_random_uuid(), updated = now()
WHERE name IN (
    SELECT name FROM feed_cursor
    WHERE state <> 'expired'
      AND change_lag(xid::text::xid8, change_id) > %(seconds)s + clock_doubt(now())
    FOR UPDATE SKIP LOCKED)
RETURNING name
"""


@dataclass(frozen=True, slots=True)
class Batch:
    """Acknowledge it even if `changes` is empty: it may have passed other kinds of change."""

    consumer: str
    generation: UUID
    changes: list[changes.Change]
    end: Place
    has_more: bool


def horizon() -> int:
    """The transaction id below which no further change can appear."""
    return int(statements.one("SELECT change_horizon()::text"))


def read(name: str, *, kinds: Collection[str] = registry.OBJECT_KINDS, limit: int = 1000) -> Batch:
    """The next changes, without moving the cursor. A transaction may span batches."""
    if not 1 <= limit <= MAX_BATCH:
        raise InvalidArgument(f"The batch size must be between 1 and {MAX_BATCH}.")
    if unknown := set(kinds) - set(registry.KINDS):
        raise InvalidArgument(f"Unknown kinds of change: {', '.join(sorted(unknown))}.")
    cursor = _named(name).first()
    if cursor is None:
        raise ResyncRequired("The consumer has no cursor: it is new, or the database was rebuilt.")
    if cursor.state != FeedCursor.ACTIVE:
        raise ResyncRequired(cursor.reason or "The last resync has not finished.")
    start = Place(cursor.xid, cursor.change_id)
    found, end, has_more = scan(start, kinds, limit)
    # The cursor may have expired, and its changes been pruned, since it was read.
    _require_generation(name, cursor.generation)
    return Batch(name, cursor.generation, found, end, has_more)


def scan(
    start: Place, kinds: Collection[str], limit: int, bucket_id: UUID | None = None
) -> tuple[list[changes.Change], Place, bool]:
    """Read without a cursor: the changes still kept, where they end, and whether more follow."""
    rows = statements.rows(
        _READ,
        **start._asdict(),
        horizon=horizon(),
        kinds=list(kinds),
        limit=limit,
        bucket=bucket_id,
    )
    found = [changes.parse(Place(xid, row), json.loads(entry)) for xid, row, entry in rows if entry]
    end = Place(*rows[-1][:2]) if rows else start
    return found, end, len(rows) == limit


def acknowledge(batch: Batch, through: Place | None = None) -> None:
    """Move the cursor past the batch, or past one of its changes. It never moves back."""
    end = min(through or batch.end, batch.end)
    name, generation = batch.consumer, batch.generation
    if not statements.changed(_ADVANCE, name=name, generation=generation, **end._asdict()):
        _require_generation(name, generation)


def begin_resync(name: str) -> UUID:
    """Put the cursor at the present, creating it if needed; returns its new generation.

    Whatever a scan that starts after this call misses is in the feed after `finish_resync`.
    """
    generation = uuid4()
    position = {"xid": horizon(), "change_id": 0, "generation": generation}
    _named(name).update_or_create(
        name=name, defaults={"state": FeedCursor.RESYNCING, "updated": Now(), **position}
    )
    return generation


def finish_resync(name: str, generation: UUID) -> None:
    """Allow reading again. Raises `ResyncRequired` if the cursor expired or was reset meanwhile."""
    cursor = _named(name).filter(generation=generation)
    if not cursor.update(state=FeedCursor.ACTIVE, reason="", updated=Now()):
        raise ResyncRequired()


@transaction.atomic
def resume(name: str) -> None:
    """After `ResyncRequired`, go on with the changes that are still kept.

    After a failover that is all of them. After a rebuild, a restore or a long lag, some are lost.
    """
    position = _named(name).filter(xid__lte=horizon()).values("xid", "change_id").first()
    finish_resync(name, begin_resync(name))
    _named(name).update(**(position or {"xid": 0, "change_id": 0}))


@transaction.atomic
def request_resync(name: str, actor: str) -> None:
    """Make a consumer resync at its next read."""
    if not _expire(_named(name), "An operator requested a resync."):
        raise NoSuchEntity(f"There is no feed consumer named {name}.")
    trail.tell(actor, "feed_cursor.resync", name)


@transaction.atomic
def remove(name: str, actor: str) -> None:
    """Delete the cursor of a consumer that is no longer used."""
    if not _named(name).delete()[0]:
        raise NoSuchEntity(f"There is no feed consumer named {name}.")
    trail.tell(actor, "feed_cursor.delete", name)


def expire_all() -> None:
    """Invalidate every cursor: positions mean nothing in a new lineage of the database."""
    _expire(FeedCursor.objects.all(), "The database was restored or failed over.")


def next_lineage(lineage: UUID, origin: str, *, files_ahead: int) -> UUID:
    """The id of the lineage that follows one. Cursors expire if commits may have been lost.

    `files_ahead` counts the journal files that the database has no record of. One may be that of
    a writer that was stopped before it could record it.
    """
    if files_ahead <= 1 and timelines.is_lossless_since(origin, statements.rows):
        # The cursors that clients hold name the lineage by its first four bytes.
        return UUID(bytes=lineage.bytes[:4] + uuid4().bytes[4:])
    expire_all()
    return uuid4()


def expire_lagging() -> None:
    """Stop keeping changes for consumers that are too far behind."""
    days = config().jobs.feed_keep_days
    reason = f"The consumer fell more than {counted(days, 'day')} behind."
    for (name,) in statements.rows(_EXPIRE_LAGGING, reason=reason, seconds=days * 86_400):
        log.warning("Change feed cursor expired", extra={"consumer": name, "why": reason})


def _expire(cursors: QuerySet[FeedCursor], reason: str) -> int:
    return cursors.update(
        state=FeedCursor.EXPIRED, reason=reason, generation=uuid4(), updated=Now()
    )


def _named(name: str) -> QuerySet[FeedCursor]:
    if not _NAME.fullmatch(name):
        raise InvalidArgument(
            "A consumer name starts with a letter or digit, and has at most 200 letters, digits"
            " and characters from ._:/-"
        )
    return FeedCursor.objects.filter(name=name)


def _require_generation(name: str, generation: UUID) -> None:
    if not _named(name).filter(generation=generation).exists():
        raise ResyncRequired()
