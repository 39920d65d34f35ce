"""Batches one process's reads of INTELLIGENT_TIERING objects into `object_access`.

Use it from the store's event loop. A version is written once a day, however often it is read.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
from contextlib import suppress
from datetime import datetime
from itertools import islice
from uuid import UUID

import psycopg

from buckets.access_levels import ARCHIVE, ARCHIVE_TIERS, INTELLIGENT_TIERING, MIN_SIZE_BYTES
from buckets.configuration.intelligent_tiering import MIN_DAYS, ArchiveRules
from buckets.values import BucketView
from objects.metadata.found import VersionView
from objects.values import read_days
from objstore_core.base import clock
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics

log = logging.getLogger(__name__)

FLUSH_EVERY_S = 5.0
MAX_PENDING = 100_000
MAX_REMEMBERED = 100_000
_BATCH = 1000
_WAIT_S = 2.0
# The level is taken from the row, so a read that raced with a move still brings the version back.
_RECORD = """
    INSERT INTO object_access AS a (version_id, bucket_id, last_read, read_days, wants_promotion)
    SELECT v.id, v.bucket_id, %s, 1,
           r.is_misplaced OR coalesce(v.tiering ?| ARRAY['level', 'next_level'], false)
      FROM unnest(%s::uuid[], %s::boolean[]) AS r (id, is_misplaced),
           LATERAL (SELECT id, bucket_id, tiering FROM version WHERE same(id, r.id) OFFSET 0) v
     ORDER BY v.id
        ON CONFLICT (version_id) DO UPDATE
       SET last_read = greatest(a.last_read, excluded.last_read), bucket_id = excluded.bucket_id,
           read_days = a.read_days + (a.last_read < excluded.last_read)::integer,
           wants_promotion = excluded.wants_promotion
     WHERE a.last_read < excluded.last_read OR excluded.wants_promotion AND NOT a.wants_promotion
"""


class ReadTracker:
    def __init__(self, lanes: Lanes) -> None:
        self._lanes = lanes
        # Whether each version is outside the frequent level's storage policy.
        self._pending: dict[UUID, bool] = {}
        # The versions that are pending or written, by day.
        self._seen: dict[UUID, datetime] = {}
        self._is_urgent = asyncio.Event()
        self._flushed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    async def record(self, bucket: BucketView, version: VersionView) -> None:
        """Count a client's read. It never fails the read.

        If losing the batch could let the version be archived, this waits until it is written.
        """
        if (
            version.storage_class != INTELLIGENT_TIERING
            or version.size < MIN_SIZE_BYTES
            # A version that is left in a level still comes back after the last one is unmapped.
            or not (bucket.access_levels or version.tiering.level)
            or version.tiering.level in ARCHIVE_TIERS
        ):
            return
        today = read_days.today()
        if self._seen.get(version.id) == today:
            return
        if len(self._pending) >= MAX_PENDING:
            metrics.access_records.add(("dropped",))
            return
        if len(self._seen) >= MAX_REMEMBERED:
            self._seen.clear()
        self._seen[version.id] = today
        self._pending[version.id] = version.storage_policy != bucket.policy_for(INTELLIGENT_TIERING)
        if self._task is None:
            # Not in the request's context: the write is not the request's.
            self._task = asyncio.create_task(self._run(), context=contextvars.Context())
        if _may_be_archived_soon(bucket, version):
            await self.flush()
        elif len(self._pending) >= _BATCH:
            self._is_urgent.set()

    async def flush(self) -> None:
        """Write what is pending now, and wait a short while for that."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_WAIT_S):
                # A write that is under way may have begun before the newest entry.
                for _ in range(2):
                    if self._task is not None:
                        self._is_urgent.set()
                        await self._flushed.wait()

    async def close(self) -> None:
        await self.flush()
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        try:
            while self._pending:
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._is_urgent.wait(), FLUSH_EVERY_S)
                self._is_urgent.clear()
                if not await self._write_pending():
                    await asyncio.sleep(1)
                elif not self._pending:
                    break
                self._wake_waiters()
        finally:
            self._task = None
            self._wake_waiters()

    def _wake_waiters(self) -> None:
        self._flushed.set()
        self._flushed = asyncio.Event()

    async def _write_pending(self) -> bool:
        """False if the database failed. What is not written stays for the next attempt."""
        for _ in range(0, len(self._pending), _BATCH):
            batch = dict(islice(self._pending.items(), _BATCH))
            values = (read_days.today(), list(batch), list(batch.values()))
            try:
                await self._lanes.fetch(MISC, _RECORD, values, writes=True)
            except (StoreError, psycopg.Error) as error:
                log.warning("Could not record reads; retrying", extra={"why": str(error)})
                return False
            for version_id in batch:
                del self._pending[version_id]
            metrics.access_records.add(("written",), by=len(batch))
        return True


def _may_be_archived_soon(bucket: BucketView, version: VersionView) -> bool:
    """Without this read, a younger version still has half the shortest archive period left."""
    age = clock.now() - version.last_modified
    return (
        ArchiveRules.KIND in bucket.documents and age > read_days.length() * MIN_DAYS[ARCHIVE] / 2
    )
