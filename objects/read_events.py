"""Collects one process's reads for `s3:ObjectAccessed` rules and for clients that listen.

Reads are not in the change feed, so their events are sent at most once: those still in memory are
lost when the process is killed. Use it from the store's event loop.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, Any, NamedTuple
from uuid import UUID

import orjson
import psycopg
from django.db import DatabaseError
from redis.exceptions import RedisError

from buckets.values import BucketView
from objects.metadata.found import VersionView
from objstore_core.base import clock, request_context
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.django_helpers import interfaces

if TYPE_CHECKING:
    from redis.asyncio import Redis

log = logging.getLogger(__name__)

# Followed by the id of a bucket, or of a tenant for all its buckets.
CHANNEL_PREFIX = "objstore:reads:"
MAX_PENDING = 10_000
# A new listener is noticed within this time.
REFRESH_EVERY_S = 1.0
REDIS_TIMEOUT_S = 2.0
_REDIS_RETRY_S = 5.0
_FLUSH_EVERY_S = 0.2
_CLOSE_WITHIN_S = 2.0


class Read(NamedTuple):
    """`kind` is the last part of the event's name, such as `Get`."""

    kind: str
    bucket: BucketView
    key: str
    version: VersionView
    at: str
    context: tuple[str, ...] | None

    def to_entry(self, *, with_metadata: bool) -> dict[str, Any]:
        """In the form of an entry of the change feed."""
        version = self.version
        body: dict[str, Any] = {
            "event": self.kind,
            "id": str(version.id),
            "is_null": version.wire_id == "null",
            "size": version.size,
            "etag": version.etag,
        }
        if with_metadata:
            body |= {"headers": version.headers, "metadata": version.metadata}
        place = {"bucket": str(self.bucket.id), "bucket_name": self.bucket.name, "key": self.key}
        return {"at": self.at, "context": self.context, "body": body, **place}


class ReadEvents:
    def __init__(self, redis_url: str, control: Callable[..., Awaitable[Any]]) -> None:
        self._redis_url, self._control = redis_url, control
        self._redis: Redis | None = None
        self._pending: list[Read] = []
        # The buckets and tenants that had a listener when Redis was last asked.
        self._watched: frozenset[UUID] = frozenset()
        self._known_until = 0.0 if redis_url else math.inf
        self._task: asyncio.Task[None] | None = None

    def record(self, kind: str, bucket: BucketView, key: str, version: VersionView) -> None:
        """Note a client's read, if a rule or a listener may want it. It never fails the read."""
        if not bucket.configuration.notifies_reads:
            is_known = monotonic() < self._known_until
            if is_known and not (self._watched and self._is_watched(bucket)):
                return
        if len(self._pending) >= MAX_PENDING:
            metrics.read_events_dropped.add()
            return
        now, context = clock.now().isoformat(), request_context.current_fields()
        self._pending.append(Read(kind, bucket, key, version, now, context))
        if self._task is None:
            self._task = asyncio.create_task(self._run(), context=contextvars.Context())

    async def close(self) -> None:
        if self._task is not None:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._task, _CLOSE_WITHIN_S)
        if self._redis is not None:
            with suppress(RedisError, OSError):
                await self._redis.aclose()

    def _is_watched(self, bucket: BucketView) -> bool:
        return bucket.id in self._watched or bucket.tenant_id in self._watched

    async def _run(self) -> None:
        try:
            while self._pending:
                reads, self._pending = self._pending, []
                await self._publish(reads)
                await self._queue([one for one in reads if one.bucket.configuration.notifies_reads])
                if self._pending:
                    await asyncio.sleep(_FLUSH_EVERY_S)
        finally:
            self._task = None

    async def _queue(self, reads: list[Read]) -> None:
        if not reads:
            return
        try:
            await self._control(lambda: interfaces.QUEUE_READ_EVENTS.load()(reads))
        except (StoreError, DatabaseError, psycopg.Error) as error:
            metrics.read_events_dropped.add(by=len(reads))
            log.warning("Could not queue the events of reads", extra={"why": str(error)})

    async def _publish(self, reads: list[Read]) -> None:
        if not self._redis_url:
            return
        if self._redis is None:
            address = RedisAddress.parse(self._redis_url)
            self._redis = address.async_client(timeout_s=REDIS_TIMEOUT_S)
        try:
            async with asyncio.timeout(REDIS_TIMEOUT_S):
                if monotonic() >= self._known_until:
                    channels = await self._redis.pubsub_channels(f"{CHANNEL_PREFIX}*")
                    self._watched = frozenset(filter(None, map(watched_by, channels)))
                    self._known_until = monotonic() + REFRESH_EVERY_S
                for watched, entries in self._by_channel(reads).items():
                    await self._redis.publish(f"{CHANNEL_PREFIX}{watched}", orjson.dumps(entries))
        except RedisError, OSError, TimeoutError:
            metrics.read_events_dropped.add(by=sum(self._is_watched(one.bucket) for one in reads))
            self._watched, self._known_until = frozenset(), monotonic() + _REDIS_RETRY_S

    def _by_channel(self, reads: list[Read]) -> dict[UUID, list[dict[str, Any]]]:
        entries: dict[UUID, list[dict[str, Any]]] = {}
        for read in reads:
            for watched in self._watched & {read.bucket.id, read.bucket.tenant_id}:
                entries.setdefault(watched, []).append(read.to_entry(with_metadata=False))
        return entries


def watched_by(channel: bytes | str) -> UUID | None:
    """The id in a channel's name; None if another program has chosen the name."""
    try:
        name = channel if isinstance(channel, str) else channel.decode()
        return UUID(name.removeprefix(CHANNEL_PREFIX))
    except ValueError:
        return None
