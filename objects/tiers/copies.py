"""Writing and deleting remote copies.

A copy's row counts each blob before it is written and outlives them all, so a crash leaks nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import aclosing
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Greatest, Now

from objects.metadata.found import Found
from objects.models import RemoteCopy, Transfer
from objects.store import Store
from objects.tiers import remote, transfers
from objects.tiers.read_lease import IS_LEASED
from objects.tiers.registered import checked_tier
from objects.tiers.stream import StoredRange
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import IncompleteBody, TierUnavailable
from objstore_core.django_helpers import statements
from objstore_core.jobs import instance, trusted_clock
from objstore_core.jobs.catalogue import COLLECT_REMOTE, LONGEST_WAIT_S, TRANSITION
from objstore_core.jobs.enqueue import enqueue
from storage_nodes.cluster import holds

# Far longer than one blob may take. A copy that a transfer will resume is never abandoned.
ABANDONED_AFTER = timedelta(hours=1)
# A step ends with the blob during which this time has passed.
STEP_S = 2.0

# Until the release is journaled, a rebuild would bring back the version that needs the copy.
# A row may be stale, so any version that names the copy keeps it. Two indexes are asked.
_DELETABLE = f"""
    SELECT r.* FROM remote_copy r, journal_state s
     WHERE r.state = 'released' AND r.tier_id = %s AND r.id > %s AND r.changed <= %s
       AND (r.problem = '' OR r.checked < %s) AND {IS_LEASED} IS NOT TRUE
       AND s.snapshot IS NOT NULL AND s.origin = journal_origin() AND (SELECT may_collect())
       AND r.id::text NOT IN (
           SELECT c.body #>> '{{row,id}}' FROM change c
            WHERE c.xid >= (SELECT journal_covers()) AND c.body ->> 'table' = 'remote_copy')
       AND r.id::text IS DISTINCT FROM
           (SELECT tiering ->> 'copy' FROM version WHERE same(id, r.version_id))
       AND NOT EXISTS (
           SELECT FROM version WHERE tiering ? 'copy' AND tiering ->> 'copy' = r.id::text)
     ORDER BY r.id LIMIT 100
"""
_IS_READ = f"""
    SELECT EXISTS (SELECT FROM remote_copy
                    WHERE state = 'released' AND tier_id = %s AND changed <= %s AND {IS_LEASED})
"""
_RETRY_DELETE_AFTER = timedelta(hours=1)


def blob(copy: RemoteCopy, index: int) -> tuple[str, int]:
    """The name of one of the copy's blobs, and the length of its content."""
    size = min(copy.chunk_bytes, copy.size - index * copy.chunk_bytes)
    return remote.blob_name(copy.id, index), size


def paged(rows: QuerySet[RemoteCopy]) -> Iterator[RemoteCopy]:
    """The rows by id, a page at a time."""
    page = list(rows.order_by("id")[:100])
    while page:
        yield from page
        page = list(rows.filter(id__gt=page[-1].id).order_by("id")[:100])


async def write_step(store: Store, found: Found, tier_name: str) -> RemoteCopy | None:
    """Write and verify the version's next blobs. Returns the copy once all of them are there."""
    await store.ask(instance.refuse_in_copy)
    # The row comes before the tier's options are read: `tier set` releases unfinished copies.
    copy, transfer = await store.control(_resume, found, tier_name)
    try:
        tier = await checked_tier(store, tier_name)
        start = transfer.done_bytes if transfer else 0
        if not await _write_blobs(store, found, tier, copy, start):
            return None
        # Blobs are deleted from the first on, and a restored database may not know of that.
        if transfer and start and not await tier.has(*blob(copy, 0)):
            await store.control(transfers.drop, transfer.id)
            return None
    except BaseException:
        if transfer is None:
            await store.control(release, copy)
        raise
    return copy


def release(copy: RemoteCopy) -> None:
    """Give up a copy, unless a version has been switched to it."""
    _unfinished(copy).update(state=RemoteCopy.State.RELEASED, changed=Now())


def release_abandoned() -> None:
    """Release the copies whose writer died, and that nothing will resume."""
    if not holds.may_collect():
        return  # a newer history may have finished them
    age = ABANDONED_AFTER + timedelta(seconds=trusted_clock.doubt_s())
    resumable = Transfer.objects.exclude(copy_id=None).values("copy_id")
    RemoteCopy.objects.filter(state=RemoteCopy.State.WRITING, changed__lt=Now() - age).exclude(
        id__in=resumable
    ).update(state=RemoteCopy.State.RELEASED, changed=Now())


def empty_trash() -> None:
    """Queue the deletion of all copies that are released by now. It does not wait for any tier."""
    now = statements.one("SELECT now()")
    run_at = now + timedelta(seconds=min(config().jobs.grace_s, LONGEST_WAIT_S))
    released = RemoteCopy.objects.filter(state=RemoteCopy.State.RELEASED)
    for name in released.values_list("tier_id", flat=True).distinct():
        enqueue(COLLECT_REMOTE, name, run_at=run_at, detail={"emptied_at": now.isoformat()})


def deletable(
    tier_name: str, after: UUID, *, emptied_at: datetime | None = None, retries: bool = False
) -> Iterator[RemoteCopy]:
    """The tier's released copies whose time in the trash is over, by id.

    That includes all that were released before `emptied_at`, once their readers have finished.
    One that could not be deleted is left out for an hour, except with `retries`.
    """
    settings, now = config().jobs, statements.one("SELECT now()")
    cutoff = now - timedelta(seconds=settings.grace_s + settings.trash_s + trusted_clock.doubt_s())
    if emptied_at is not None:
        cutoff = max(cutoff, min(emptied_at, now - timedelta(seconds=settings.grace_s)))
    failed_before = now if retries else now - _RETRY_DELETE_AFTER
    while page := list(
        RemoteCopy.objects.raw(_DELETABLE, [tier_name, after, cutoff, failed_before])
    ):
        after = page[-1].id
        yield from page


def needs_another_pass(tier_name: str, emptied_at: datetime) -> bool:
    """Whether a download keeps a copy from before `emptied_at`, or has just let go of one."""
    if statements.one(_IS_READ, tier_name, emptied_at):
        return True
    return any(deletable(tier_name, UUID(int=0), emptied_at=emptied_at))


async def delete_step(store: Store, copy: RemoteCopy, index: int) -> int | None:
    """Delete the copy's blobs from `index` on. Returns where to go on, or None when it is done.

    Raises if the tier is down. If it only refuses this copy, that is recorded as its problem.
    """
    tier, until = await checked_tier(store, copy.tier_id), clock.monotonic() + STEP_S
    row = RemoteCopy.objects.filter(id=copy.id)
    while index < copy.chunks:
        try:
            await tier.delete(remote.blob_name(copy.id, index))
        except TierUnavailable as error:
            await tier.check()
            await store.control(row.update, problem=error.message[:1000], checked=Now())
            return None
        index += 1
        if index < copy.chunks and clock.monotonic() >= until:
            return index
    await store.control(row.delete)
    return None


async def _write_blobs(
    store: Store, found: Found, tier: remote.RemoteTier, copy: RemoteCopy, start: int
) -> bool:
    until, buffer = clock.monotonic() + STEP_S, bytearray()
    async with aclosing(StoredRange(store, found, start, copy.size)) as body:
        while start < copy.size:
            index = start // copy.chunk_bytes
            name, size = blob(copy, index)
            while len(buffer) < size:
                if not (piece := await body.read()):
                    raise IncompleteBody()
                buffer += piece
            counted = {"chunks": Greatest("chunks", index + 1), "changed": Now()}
            if not await store.control(_unfinished(copy).update, **counted):
                return False  # it was released meanwhile, and the next step starts another
            await _put(store, tier, copy, name, bytes(buffer[:size]))
            del buffer[:size]
            start += size
            if copy.size > copy.chunk_bytes:
                await store.control(_record_progress, copy, start)
            if clock.monotonic() >= until:
                break
    return start == copy.size


async def _put(
    store: Store, tier: remote.RemoteTier, copy: RemoteCopy, name: str, content: bytes
) -> None:
    try:
        await tier.put(name, content)
    except TierUnavailable as error:
        # A backend that cannot overwrite would keep a torn blob for ever, so start another copy.
        retried = Transfer.objects.filter(copy_id=copy.id, attempts__gte=2)
        if isinstance(error.__cause__, ValueError) and await store.control(retried.exists):
            await store.control(release, copy)
        raise


@transaction.atomic
def _resume(found: Found, tier_name: str) -> tuple[RemoteCopy, Transfer | None]:
    """A copy of one blob needs no transfer."""
    version = found.version
    assert version is not None
    transfer = None
    if version.stored_size > remote.CHUNK_BYTES:
        transfer = transfers.resume(TRANSITION.name, found, f"tier {tier_name}")
        writing = RemoteCopy.objects.filter(state=RemoteCopy.State.WRITING)
        if transfer.copy_id and (copy := writing.filter(id=transfer.copy_id).first()):
            return copy, transfer
    copy = RemoteCopy.objects.create(
        tier_id=tier_name,
        version_id=version.id,
        size=version.stored_size,
        chunk_bytes=remote.CHUNK_BYTES,
    )
    if transfer:
        transfer.copy_id, transfer.done_bytes = copy.id, 0
        Transfer.objects.filter(id=transfer.id).update(copy_id=copy.id, done_bytes=0)
    return copy, transfer


def _record_progress(copy: RemoteCopy, done_bytes: int) -> None:
    Transfer.objects.filter(version_id=copy.version_id, copy_id=copy.id).update(
        done_bytes=done_bytes, attempts=0, error="", retry_at=None, changed=Now()
    )


def _unfinished(copy: RemoteCopy) -> QuerySet[RemoteCopy]:
    return RemoteCopy.objects.filter(id=copy.id, state=RemoteCopy.State.WRITING)
