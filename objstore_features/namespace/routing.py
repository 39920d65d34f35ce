"""Which cell serves a bucket.

A process remembers only which names are at home here. If that is out of date, the look-up of the
bucket notices, and the request gets a 503 instead of a wrong answer.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from time import monotonic
from typing import NamedTuple

import psycopg

from buckets import directory
from buckets.values import BucketView
from objects.store import Store
from objstore_core.base import namespace
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import CellUnavailable, ServiceUnavailable, StoreError
from objstore_core.base.names import is_bucket_name
from objstore_features.namespace import catching_up, downtime, membership
from objstore_features.namespace.directory import placement
from objstore_features.namespace.membership import Membership

# Set by the operations of mirrors, which work on copies that clients do not see.
sees_copies: ContextVar[bool] = ContextVar("sees_copies", default=False)

# A directory that was promoted on an old copy names the former home until it is corrected.
_ENTRY = """
SELECT coalesce((SELECT n.cell FROM namespace n, namespace_holding h, bucket b
                  WHERE b.id = e.id AND h.bucket_id = e.id AND h.epoch > e.epoch AND NOT EXISTS (
                      SELECT FROM bucket_document WHERE bucket_id = e.id AND kind = 'cell_role')),
                e.cell), e.standby
  FROM namespace_bucket e WHERE e.name = %s
"""
_IS_LOST = "SELECT 1 FROM namespace_notice WHERE kind = 'lost' AND subject = %s"
# As S3's subresources, REST's resources and the dashboard's pages call them.
_DORMANT = frozenset(
    {"lifecycle", "notification", "notifications", "replication", "logging", "inventory",
     "intelligent-tiering", "tiering", "cdn"}
)  # fmt: skip
_MAX_NAMES = 100_000
# A request that was routed here reaches its look-up within this time.
_RECENT_S = 5.0


class Destination(NamedTuple):
    cell: str
    bucket: str | None = None
    standby: str = ""
    # The request is for the directory, and its response waits for the other cells.
    changes_identities: bool = False

    def for_resource(self, names: Iterable[str]) -> Destination:
        """A standby must not answer that settings are missing which are only dormant there."""
        return self if _DORMANT.isdisjoint(names) else self._replace(standby="")


class Router:
    """One for each process that serves requests. `local` also holds the keys of other APIs."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self.local: set[Hashable] = set()
        self._forgotten: deque[tuple[float, set[Hashable]]] = deque()
        self._version = ""
        self._unconfirmed: frozenset[str] = frozenset()
        self._heartbeat_at = self._read_at = 0.0

    async def start(self) -> None:
        """The first `refresh` of a process that clients connect to."""
        await self.refresh()
        if membership.current is not None:
            await catching_up.begin(membership.current)
            await self.refresh()

    async def send_heartbeat(self) -> None:
        with suppress(StoreError, psycopg.Error):
            if await self.store.lanes.fetch(MISC, downtime.HEARTBEAT, writes=True):
                self._heartbeat_at = monotonic() + downtime.HEARTBEAT_S

    @property
    def is_stale(self) -> bool:
        """This process was frozen, or without its database, for long enough to miss a failover."""
        return self._read_at > 0 and monotonic() > self._read_at + downtime.MAX_GAP_S

    async def refresh(self) -> None:
        """Read the membership again."""
        row = await self.store.lanes.fetch_one(MISC, membership.SNAPSHOT)
        membership.publish(catching_up.hold_back(membership.parse(row[0] if row else None)))
        self.follow(membership.current)

    async def keep_fresh(
        self, *, marks_home: bool = False, then: Callable[[], None] = lambda: None
    ) -> None:
        """With `marks_home`, a file tells `objstore run` when to start the cell port."""
        while True:
            joined = membership.current is not None
            if joined and marks_home:
                marks_home = False
                with suppress(OSError):
                    (self.store.config.home / "run" / namespace.JOINED_FILE).touch()
            await asyncio.sleep(namespace.POLL_S if joined else namespace.UNJOINED_POLL_S)
            if joined and monotonic() >= self._heartbeat_at:
                await self.send_heartbeat()
            with suppress(StoreError, psycopg.Error):  # requests report the database's outage
                await self.refresh()
                then()

    def follow(self, here: Membership | None) -> None:
        """Forget what may have changed since the last membership."""
        self.store.lookups.screen = None if here is None else self._screen
        if here is None or here.read_at < self._read_at:
            return
        self._read_at = here.read_at
        if here.version != self._version:
            self._version = here.version
            self._forget()
        if here.unconfirmed != self._unconfirmed:
            self._unconfirmed = here.unconfirmed
            self._forget()
            self.store.lookups.set_guard(partial(self._guard, here) if here.unconfirmed else None)

    async def of_bucket(self, here: Membership, name: str) -> Destination | None:
        """None if the namespace has no such bucket. Raises if its home is in doubt."""
        if self.is_stale:
            await self.refresh()
        if name in self.local:
            return Destination(here.cell, name)
        if not is_bucket_name(name):
            return None
        known = self.local
        row = await self.store.lanes.fetch_one(MISC, _ENTRY, (name,))
        if row is None:
            return None
        if row[0] == here.cell:
            if self._unconfirmed:
                await self._require_confirmed(name)
            known.add(name)
            if len(self.local) > _MAX_NAMES:
                self._forget()
        return Destination(row[0], name, row[1])

    async def of_new_bucket(self, here: Membership, region: str | None) -> Destination:
        """A region that no cell has is left to this cell, which refuses it."""
        if region and all(cell.region != region for cell in here.cells.values()):
            return Destination(here.cell)
        fills: dict[str, float] = dict(await self.store.lanes.fetch(MISC, placement.FILLS))
        return Destination(placement.home_for(here, region, fills))

    def _forget(self) -> None:
        now = monotonic()
        while self._forgotten and self._forgotten[0][0] < now - _RECENT_S:
            self._forgotten.popleft()
        self._forgotten.append((now, self.local))
        self.local = set()

    def _was_local(self, name: str) -> bool:
        oldest = monotonic() - _RECENT_S
        return name in self.local or any(
            at >= oldest and name in was for at, was in self._forgotten
        )

    async def _require_confirmed(self, name: str) -> None:
        asked = (list(self._unconfirmed), name)
        if awaited := await self.store.lanes.fetch_one(MISC, downtime.AWAITED_BY, asked):
            raise directory.waiting(name, awaited[0])

    async def _guard(self, here: Membership, name: str) -> None:
        """For buckets that a request was not routed by, such as the source of a copy."""
        if (to := await self.of_bucket(here, name)) is not None and to.cell != here.cell:
            raise directory.unavailable(name)

    async def _screen(self, name: str, bucket: BucketView | None) -> BucketView | None:
        """What a look-up makes of a bucket that is missing here, or is only a copy."""
        request = namespace.forwarded.get()
        is_stale_read = request is not None and request.is_stale
        if sees_copies.get() or (is_stale_read and bucket and bucket.role == directory.STANDBY):
            return bucket
        if request is not None and request.is_stale and request.bucket == name:
            raise CellUnavailable(f"Neither the home of {name} nor its standby can serve it now.")
        if not self._was_local(name):
            return None
        if bucket is None:
            row = await self.store.lanes.fetch_one(MISC, _ENTRY, (name,))
            if row is None or membership.current is None:
                return None
            if row[0] == membership.current.cell:
                if await self.store.lanes.fetch_one(MISC, _IS_LOST, (name,)):
                    raise ServiceUnavailable(f"The bucket {name} was lost, and needs an operator.")
                return None
        if name in self.local:
            self._forget()
        raise directory.unavailable(name)


_routers: dict[Store, Router] = {}


def router_of(store: Store) -> Router:
    if store not in _routers:
        _routers.clear()
        _routers[store] = Router(store)
    return _routers[store]


def isolation_error(here: Membership) -> CellUnavailable:
    if here.is_catching_up:
        return CellUnavailable(
            f"The cell {here.cell} has just started, and is catching up with the others. Try again."
        )
    return CellUnavailable(
        f"The cell {here.cell} has been cut off from the directory for too long to trust its"
        " copy of the identities."
    )
