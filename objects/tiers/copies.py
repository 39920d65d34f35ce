"""Writing and deleting remote copies.

A copy's row counts each blob before it is written and outlives them all, so a crash leaks nothing.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from datetime import timedelta
from uuid import UUID

from django.db.models.functions import Now

from buckets.models import StorageClass
from core.config import config
from core.errors import IncompleteBody, TierUnavailable
from core.io import bridge
from core.io.streams import Body
from objects.metadata.found import VersionView
from objects.models import RemoteCopy
from objects.store import Store
from objects.tiers import remote

# Far longer than one blob may take.
ABANDONED_AFTER = timedelta(hours=1)

# Until the release is journaled, a rebuild would bring back the version that needs the copy.
_DELETABLE = """
    SELECT r.* FROM remote_copy r, journal_state s
     WHERE r.state = 'released' AND r.id > %s AND r.changed <= now() - %s
       AND s.snapshot IS NOT NULL AND s.origin = journal_origin()
       AND r.id::text NOT IN (
           SELECT c.body #>> '{row,id}' FROM change c
            WHERE c.xid >= (SELECT journal_covers()) AND c.body ->> 'table' = 'remote_copy')
       AND r.id::text IS DISTINCT FROM
           (SELECT tiering ->> 'copy' FROM version WHERE id = r.version_id)
     ORDER BY r.id LIMIT 100
"""


def tier_named(name: str) -> remote.RemoteTier:
    row = StorageClass.objects.filter(name=name).first()
    if row is None or row.options is None:
        raise TierUnavailable(f"{name} is not a remote tier.")
    return remote.connect(name, row.backend, bytes(row.options))


@asynccontextmanager
async def written(
    store: Store, tier_name: str, version: VersionView, body: Body
) -> AsyncIterator[str]:
    """Write and verify a copy, and give its id. It is released unless the block commits it."""
    tier = await store.control(tier_named, tier_name)
    await tier.check()
    copy = RemoteCopy(
        tier_id=tier_name,
        version_id=version.id,
        size=version.stored_size,
        chunk_bytes=remote.CHUNK_BYTES,
    )
    await store.control(copy.save)
    unfinished = RemoteCopy.objects.filter(id=copy.id, state=RemoteCopy.State.WRITING)
    try:
        buffer = bytearray()
        for index, start in enumerate(range(0, copy.size, copy.chunk_bytes)):
            while len(buffer) < min(copy.chunk_bytes, copy.size - start):
                if not (piece := await body.read()):
                    raise IncompleteBody()
                buffer += piece
            if not await store.control(unfinished.update, chunks=index + 1, changed=Now()):
                raise TierUnavailable("The upload stalled and was abandoned.")
            await tier.put(remote.blob_name(copy.id, index), bytes(buffer[: copy.chunk_bytes]))
            del buffer[: copy.chunk_bytes]
        yield str(copy.id)
    finally:
        await store.control(unfinished.update, state=RemoteCopy.State.RELEASED, changed=Now())


def release_abandoned() -> None:
    """Release the copies whose writer died."""
    RemoteCopy.objects.filter(
        state=RemoteCopy.State.WRITING, changed__lt=Now() - ABANDONED_AFTER
    ).update(state=RemoteCopy.State.RELEASED)


def deletable(after: UUID) -> Iterator[RemoteCopy]:
    """The released copies whose blobs may go now, by id."""
    grace = timedelta(seconds=config().jobs.grace_s)
    while page := list(RemoteCopy.objects.raw(_DELETABLE, [after, grace])):
        after = page[-1].id
        yield from page


def delete(copy: RemoteCopy) -> None:
    tier = tier_named(copy.tier_id)
    bridge.run(tier.check())
    for index in range(copy.chunks):
        bridge.run(tier.delete(remote.blob_name(copy.id, index)))
    RemoteCopy.objects.filter(id=copy.id).delete()
