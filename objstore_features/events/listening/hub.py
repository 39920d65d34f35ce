"""Tells the listeners of one process when there is something for them to read.

One query for all of them finds the buckets that have changed. Each listener then reads the change
feed from its own position, so a slow one loses nothing and holds up nobody.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
from collections import deque
from contextlib import suppress
from typing import Any
from uuid import UUID

import orjson
import psycopg
from redis.exceptions import RedisError

from objects.read_events import CHANNEL_PREFIX, REDIS_TIMEOUT_S, watched_by
from objects.store import Store
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import ServiceUnavailable, SlowDown, StoreError
from objstore_core.base.observability import metrics
from objstore_core.base.settings.redis_url import RedisAddress
from storage_nodes.journal.format import Place

log = logging.getLogger("objstore_events.listening.hub")

POLL_EVERY_S = 0.2
MAX_PENDING_READS = 1000
# Listeners that query the database at once, so that they leave connections for listings.
_READERS = 2
_RETRY_S = 1.0

HORIZON = "SELECT change_horizon()::text::bigint"
_CHANGED = """
WITH recent AS (
    SELECT DISTINCT bucket_id, CASE WHEN kind = 'configuration' AND body ->> 'table' = 'bucket'
                                    THEN body #>> '{row,tenant_id}' END AS tenant_id
      FROM change WHERE (xid, id) > (%s::text::xid8, 0) AND xid < %s::text::xid8)
SELECT r.bucket_id, coalesce(r.tenant_id::uuid, b.tenant_id)
  FROM recent r LEFT JOIN bucket b ON b.id = r.bucket_id
"""


class Mailbox:
    """One listener's state. `watched` is the id of a bucket, or of a tenant for all its buckets."""

    def __init__(self, watched: UUID, tenant_id: UUID, position: Place, wants_reads: bool) -> None:
        self.watched, self.tenant_id, self.wants_reads = watched, tenant_id, wants_reads
        self.position = position
        # The feed may have changes for it between `position` and the hub's horizon.
        self.is_behind = True
        self.reads: deque[dict[str, Any]] = deque()
        self.is_closed = False
        self.wake_up = asyncio.Event()

    def close(self) -> None:
        self.is_closed = True
        self.wake_up.set()


class Hub:
    """It runs only while it has listeners."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._mailboxes: set[Mailbox] = set()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._is_stopping = False
        self.horizon = 0
        self.readers = asyncio.Semaphore(_READERS)

    def join(self, mailbox: Mailbox) -> None:
        """`SlowDown` if the process or the tenant has too many listeners."""
        most = self._store.config.events.listeners
        of_tenant = sum(one.tenant_id == mailbox.tenant_id for one in self._mailboxes)
        if self._is_stopping:
            raise ServiceUnavailable()
        if len(self._mailboxes) >= most or of_tenant >= max(1, most // 2):
            raise SlowDown("Too many clients are listening for events.")
        if not self._mailboxes:
            self.horizon = mailbox.position.xid
        self._mailboxes.add(mailbox)
        metrics.event_listeners.set(len(self._mailboxes))
        work = {"changes": self._follow_changes}
        if mailbox.wants_reads and self._store.config.redis.url:
            work["reads"] = self._follow_reads
        for name in work.keys() - self._tasks.keys():
            self._tasks[name] = asyncio.create_task(work[name](), context=contextvars.Context())

    def leave(self, mailbox: Mailbox) -> None:
        self._mailboxes.discard(mailbox)
        metrics.event_listeners.set(len(self._mailboxes))
        while self._tasks and not self._mailboxes:
            self._tasks.popitem()[1].cancel()

    def stop(self) -> None:
        """End all streams, so that the process need not wait for them."""
        self._is_stopping = True
        for mailbox in self._mailboxes:
            mailbox.close()

    async def _follow_changes(self) -> None:
        while True:
            try:
                await self._poll()
            except (StoreError, psycopg.Error) as error:
                log.warning("Could not read changes for listeners", extra={"why": str(error)})
                await asyncio.sleep(_RETRY_S)
            await asyncio.sleep(POLL_EVERY_S)

    async def _poll(self) -> None:
        lanes = self._store.lanes
        [(horizon,)] = await lanes.fetch(MISC, HORIZON)
        if horizon <= self.horizon:
            return
        rows = await lanes.fetch(MISC, _CHANGED, (self.horizon, horizon))
        changed = {one for row in rows for one in row}
        self.horizon = horizon
        for mailbox in self._mailboxes:
            if mailbox.is_behind or mailbox.watched in changed:
                mailbox.is_behind = True
                mailbox.wake_up.set()
            else:
                mailbox.position = max(mailbox.position, Place(horizon, 0))

    async def _follow_reads(self) -> None:
        address = RedisAddress.parse(self._store.config.redis.url)
        while True:
            client = address.async_client(timeout_s=REDIS_TIMEOUT_S)
            subscription = client.pubsub()
            try:
                await self._receive_reads(subscription)
            except (RedisError, OSError, TimeoutError) as error:
                log.warning("Could not receive reads for listeners", extra={"why": str(error)})
            finally:
                with suppress(RedisError, OSError):
                    await subscription.aclose()
                    await client.aclose()
            await asyncio.sleep(5 * _RETRY_S)

    async def _receive_reads(self, subscription: Any) -> None:
        subscribed: set[str] = set()
        while True:
            wanted = {
                f"{CHANNEL_PREFIX}{one.watched}" for one in self._mailboxes if one.wants_reads
            }
            if wanted - subscribed:
                await subscription.subscribe(*wanted - subscribed)
            if subscribed - wanted:
                await subscription.unsubscribe(*subscribed - wanted)
            subscribed = wanted
            if not subscribed:
                await asyncio.sleep(POLL_EVERY_S)
            elif message := await subscription.get_message(True, timeout=POLL_EVERY_S):
                self._deliver(watched_by(message["channel"]), orjson.loads(message["data"]))

    def _deliver(self, watched: UUID | None, reads: list[dict[str, Any]]) -> None:
        for mailbox in self._mailboxes:
            if mailbox.wants_reads and mailbox.watched == watched:
                room = MAX_PENDING_READS - len(mailbox.reads)
                mailbox.reads.extend(reads[:room])
                metrics.read_events_dropped.add(by=len(reads[room:]))
                mailbox.wake_up.set()


_hubs: dict[Store, Hub] = {}


def of(store: Store) -> Hub:
    if store not in _hubs:
        _hubs[store] = Hub(store)
    return _hubs[store]


def stop_all() -> None:
    """For a process that is shutting down."""
    for hub in _hubs.values():
        hub.stop()
