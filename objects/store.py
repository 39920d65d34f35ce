"""The store of one process: connections, look-ups, commits, segments, and the verbs' way to them.

Here: opening and closing, deciding anew when configuration moved, the door to synchronous code.
Not here: the verbs (write, read, delete, multipart, listing, ...), each its own module.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor, ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from django.db import InterfaceError, OperationalError, close_old_connections

from objects.access_logs.buffer import LogBuffer
from objects.ingest.intake import DATABASE_FULL, Intake
from objects.metadata.audit_records import AuditRecords
from objects.metadata.commits import Commits, Outcome, Row
from objects.metadata.found import Found, Question
from objects.metadata.identities import buckets, callers
from objects.metadata.lookup import Lookups
from objects.rate_limits.limiter import RateLimiter
from objects.read_events import ReadEvents
from objects.read_tracker import ReadTracker
from objects.recent import Recent
from objects.segments import Segments
from objects.select.pool import WorkerPool
from objstore_core.base.config import Config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.errors import (
    NoSuchBucket,
    OutdatedDatabase,
    SlowDown,
    StaleRevision,
    StorageFull,
    UnknownOutcome,
)
from objstore_core.base.io import progress
from objstore_core.django_helpers.idle_connections import IdleConnections
from objstore_core.kms.keyring import Keyring
from objstore_core.tenants.keyring import keyring
from storage_nodes.segments import Segments as DriveSegments

P = ParamSpec("P")
T = TypeVar("T")

# MD5 and SHA-256 of a body each have a thread; more than a few at once only wait for cores.
_HASHING_THREADS = 4
_CONTROL_THREADS = 2
_ASKING_THREADS = 1
_REDECISIONS = 5


class Store:
    """Everything a verb needs, one per process."""

    __slots__ = (
        "_asking",
        "_control",
        "_orm",
        "_threads",
        "access_logs",
        "audit_records",
        "commits",
        "config",
        "intake",
        "keyring",
        "lanes",
        "limiter",
        "lookups",
        "read_events",
        "reads",
        "recent",
        "segments",
        "select_workers",
    )  # fmt: skip

    def __init__(self, config: Config, lanes: Lanes, segments: Segments) -> None:
        database = config.database
        self.config = config
        self.lanes = lanes
        self.segments = segments
        self.lookups = Lookups(
            lanes,
            callers(lanes, keyring(), config.caches.identities),
            buckets(lanes, config.caches.identities),
            database.lookup_connections,
        )
        self.commits = Commits(
            lanes,
            connections=database.commit_connections,
            waiting=database.waiting_connections,
            admits=not config.proof.skip_epoch_check,
        )
        self.access_logs = LogBuffer(config.bucket_logs.interval_s)
        self.audit_records = AuditRecords(lanes)
        self.keyring = Keyring(lanes, config.kms.timeout_s)
        self.limiter = RateLimiter(config)
        self.reads = ReadTracker(lanes)
        self.read_events = ReadEvents(config.redis.url, self.control)
        caches = config.caches
        self.recent = Recent(caches.bodies, caches.body_max_bytes, caches.body_ttl_s)
        self.select_workers = WorkerPool(config.select)
        self._threads = ThreadPoolExecutor(_HASHING_THREADS, "hashing")
        self._control = ThreadPoolExecutor(_CONTROL_THREADS, "control")
        self._asking = ThreadPoolExecutor(_ASKING_THREADS, "asking")
        self._orm = IdleConnections()
        self.intake = Intake(
            segments,
            self._threads,
            inline_from=config.coding.inline_from,
            spill=Path(config.home) / "tmp",
        )

    @classmethod
    async def open(cls, config: Config) -> Store:
        """With the configured database and the cluster's drives."""
        lanes = Lanes(config.database)
        try:
            return cls(config, lanes, await DriveSegments.open(config, lanes))
        except BaseException:
            await lanes.close()
            raise

    async def close(self) -> None:
        """Answer what was begun, hand over what is open."""
        await self.select_workers.close()
        await self.access_logs.flush()
        await self.reads.close()
        await self.read_events.close()
        await self.commits.drain()
        await self.lookups.drain()
        await self.limiter.close()
        await self.segments.close()
        await self.lanes.close()
        self.intake.close()
        self._threads.shutdown(wait=False, cancel_futures=True)
        self._control.shutdown(wait=False, cancel_futures=True)
        self._asking.shutdown(wait=False, cancel_futures=True)

    def look(self, question: Question) -> Coroutine[Any, Any, Found]:
        """What there is, as of now; one snapshot, shared with others' questions."""
        if self.segments.is_database_outdated:
            raise OutdatedDatabase()
        return self.lookups.look(question)

    def remembered(self, question: Question) -> Found | None:
        """What there was, without asking anybody: enough for what a commit checks again."""
        if self.segments.is_database_outdated:
            raise OutdatedDatabase()
        return self.lookups.remembered(question)

    async def commit(self, row: Row, found: Found) -> Outcome:
        """Make a row true; decide anew while the configuration moves under the decision.

        `StaleRevision` when the decision was upon what is remembered: the request begins again, as
        more than the right to it may have changed.
        """
        if self.segments.is_database_full:
            self.refuse_growth([row])
        group = found.bucket.tenant_id if found.bucket is not None else None
        outcome = await self.commits.commit(row, group)
        progress.advance()
        for _ in range(_REDECISIONS):
            if outcome.outcome != "moved":
                return outcome
            if found.is_remembered:
                raise StaleRevision()
            row.decide(await self.decide_again(found))
            outcome = await self.commits.commit(row, group)
        raise SlowDown()

    def refuse_growth(self, rows: list[Row]) -> None:
        """While the database's disk is full, refuse copies and new uploads as `Intake` does bodies.

        Deletes, locks and the completion of an upload go on.
        """
        if self.segments.is_database_full and any(row.kind in ("put", "upload") for row in rows):
            raise StorageFull(DATABASE_FULL)

    async def decide_again(self, found: Found) -> Found:
        """Look again and repeat the decision; raises what the request is refused with by now."""
        fresh = await self.look(found.question)
        assert found.bucket is not None
        if fresh.bucket is None or fresh.bucket.id != found.bucket.id:
            raise NoSuchBucket(bucket_name=found.bucket.name)
        if found.check is not None:
            found.check(fresh)
        elif found.caller is not None:
            # Nobody told how this was decided: the client may ask again.
            raise StaleRevision()
        return fresh

    async def control(self, verb: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run synchronous code that uses the ORM, in a thread with a sound connection.

        `UnknownOutcome` where the database went away, was locked or too slow: it may be back soon.
        """
        return await self._aside(self._control, partial(verb, *args, **kwargs))

    async def ask(self, verb: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """The same for code that changes nothing, which waits behind no change: one may wait for a
        standby.
        """
        return await self._aside(self._asking, partial(verb, *args, **kwargs))

    async def _aside(self, threads: Executor, verb: Callable[[], T]) -> T:
        @self._orm.in_use()
        def run() -> T:
            close_old_connections()
            try:
                return verb()
            except (OperationalError, InterfaceError) as why:
                raise UnknownOutcome() from why
            finally:
                close_old_connections()

        try:
            async with asyncio.timeout(self.config.database.answer_timeout_s + 5):
                return await asyncio.get_running_loop().run_in_executor(
                    threads, copy_context().run, run
                )
        except TimeoutError as why:
            raise UnknownOutcome() from why
        finally:
            self._orm.close_later()
