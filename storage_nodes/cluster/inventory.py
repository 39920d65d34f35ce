"""The cluster's drives as this process knows them, fresh to seconds, and a store for each.

Here: reading the rows, choosing the way to a drive (descriptors on this host, else HTTP).
Not here: finding out how drives are (`health`), which ones to use (`placement`).

When the database does not answer, the last view stays: drives that fail say so themselves.
"""

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from uuid import UUID

import psycopg

from objstore_core.base import notices
from objstore_core.base.config import Config, Nodes
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import DriveGone, StoreError
from objstore_core.base.io import pauses
from storage_nodes.cluster.placement import machine_of, pack_size
from storage_nodes.node.disk import Disk
from storage_nodes.node.host import this_host
from storage_nodes.node.keyfile import NodeKey, load
from storage_nodes.policy import DEFAULT_GROUP
from storage_nodes.stores.base import ShardStore
from storage_nodes.stores.http import HttpNode, HttpShardStore
from storage_nodes.stores.local import LocalShardStore
from storage_nodes.stores.local_sockets import LocalSockets, NodeSocket
from storage_nodes.volumes import failure_domains

log = logging.getLogger(__name__)
_REFRESH_S = 1.0
_PROBE_S = 3.0

DRIVES = """
    SELECT d.id, d.uuid, d.state, d.weight, d.size_bytes, d.free_bytes, d.device,
           n.id, n.zone_id, n.address, n.socket, n.host, n.state, d.group_name, d.trash_bytes,
           d.disks
      FROM drive d JOIN node n ON n.id = d.node_id WHERE d.state <> 'removed' ORDER BY d.id
"""
# One standby may fail, but a commit waits for the last one. See `database_disks`.
DATABASE_DISK_STALE_S = 120
IS_DATABASE_FULL = f"""
    SELECT coalesce(bool_or(state = 'full') FILTER (WHERE NOT is_standby), false)
        OR coalesce(bool_and(state = 'full') FILTER (WHERE is_standby), false)
      FROM database_disk WHERE measured > now() - interval '{DATABASE_DISK_STALE_S} s'
"""
_REFRESH = f"""
    SELECT d.*, (SELECT history_is_outdated() OR metadata_is_wrong()), ({IS_DATABASE_FULL})
      FROM ({DRIVES}) d ORDER BY 1
"""
TAKERS = """
    SELECT count(*) FROM drive d JOIN node n ON n.id = d.node_id
     WHERE d.state = 'active' AND n.state = 'up' AND d.group_name = %s
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class DriveView:
    """One drive's row, with what matters of its node's."""

    id: int
    uuid: UUID
    state: str
    weight: float
    size_bytes: int
    free_bytes: int
    device: int | None
    node: UUID
    zone: int
    address: str
    socket: str | None
    host: str
    node_state: str
    group: str
    trash_bytes: int
    disks: tuple[str, ...] = ()
    # The `device` that stands for all file systems with which this one shares a disk.
    disk_device: int | None = None

    @property
    def available_bytes(self) -> int:
        """The node purges its trash for a write that needs the space."""
        return self.free_bytes + self.trash_bytes

    @property
    def machine(self) -> tuple[int, str]:
        """The host, as far as its zone and address tell."""
        return machine_of(self.zone, self.address)

    @property
    def disk(self) -> tuple[str, int]:
        """The physical disk or array. Where that is unknown, the file system stands for it."""
        if self.device is None or self.disk_device is None:
            return self.file_system
        return self.host, self.disk_device

    @property
    def file_system(self) -> tuple[str, int]:
        """Equal for drives that share their capacity."""
        return self.host, self.device if self.device is not None else -self.id

    def can_take(self, segment_size: int) -> bool:
        """Whether new shards may be placed here."""
        return (
            self.state == "active"
            and self.node_state == "up"
            and self.weight > 0
            and self.available_bytes >= pack_size([self], segment_size)
        )


async def count_active(lanes: Lanes, group: str = DEFAULT_GROUP) -> int:
    """How many drives of the group take shards."""
    rows = await lanes.fetch(MISC, TAKERS, (group,))
    count: int = rows[0][0]
    return count


class Inventory:
    """The drives of the cluster (a `Fleet`). Belongs to one event loop."""

    def __init__(
        self, lanes: Lanes, config: Config, key: NodeKey, patience_s: float | None = None
    ) -> None:
        self.drives: dict[int, DriveView] = {}
        self.is_database_full = False
        self.is_database_outdated = False
        self._serves_outdated = config.database.serve_outdated
        self._home = config.home
        self._lanes = lanes
        self._settings = config.nodes
        self._segment_size = config.coding.segment_size
        self._healthy: list[DriveView] = []
        disk = Disk(skip_fsync=config.proof.skip_fsync)
        self._routes = _Routes(config.nodes, key, disk, patience_s)
        self._key = key
        self._probes: dict[int, asyncio.Task[bool]] = {}
        self._fenced: set[int] = set()  # by their last probe, which may be ahead of their rows
        self._refreshing: asyncio.Task[None] | None = None

    @classmethod
    async def open(
        cls,
        lanes: Lanes,
        config: Config,
        *,
        patience_s: float | None = None,
        every_s: float = _REFRESH_S,
    ) -> "Inventory":
        """Read the rows once, then every so often until `close`. With `patience_s` a drive of this
        host is not waited for longer, operation by operation.
        """
        inventory = cls(lanes, config, load(config.nodes.key_file), patience_s)
        await inventory.refresh()
        inventory._refreshing = asyncio.create_task(inventory._keep_fresh(every_s))
        return inventory

    @property
    def cluster(self) -> UUID:
        return self._key.cluster

    def healthy(self) -> list[DriveView]:
        """Drives that may be given new shards."""
        return self._healthy

    def taking_writes(self) -> list[DriveView]:
        """Drives that take at least what may go into their reserve."""
        return [one for one in self.drives.values() if one.can_take(0)]

    def store(self, drive_id: int) -> ShardStore:
        """The way to one drive; DriveGone for one that is gone, removed or unknown."""
        view = self.drives.get(drive_id)
        if view is None or view.state == "gone":
            raise DriveGone(drive=drive_id)
        return self._routes.to(view)

    async def refresh(self) -> None:
        """Read the rows now."""
        rows = await self._lanes.fetch(MISC, _REFRESH)
        self.drives = {view.id: view for view in drive_views(row[:-2] for row in rows)}
        self.is_database_full = bool(rows and rows[0][-1])
        self.is_database_outdated = bool(rows and rows[0][-2]) and not self._serves_outdated
        if self.is_database_outdated:
            notices.signal_outdated(self._home)
        active = (one for one in self.drives.values() if one.state == "active")
        pauses.is_space_short = any(10 * one.free_bytes < one.size_bytes for one in active)
        self._healthy = [one for one in self.drives.values() if one.can_take(self._segment_size)]
        await self._routes.forget_all_but(self.drives)
        await self._routes.probe(self.drives)

    async def count_reachable(self, enough: int, group: str = DEFAULT_GROUP) -> int:
        """How many writable drives answer this process now; stops counting at `enough`."""
        # All at once, so that a hung drive hides no others; a few per node are sufficient.
        per_node: Counter[UUID] = Counter()
        probes = set()
        for view in self.taking_writes():
            if view.group != group:
                continue
            per_node[view.node] += 1
            if per_node[view.node] <= enough + 1:
                probes.add(self._probe(view.id))
        count = 0
        with suppress(TimeoutError):
            async with asyncio.timeout(_PROBE_S):
                while probes and count < enough:
                    done, probes = await asyncio.wait(probes, return_when=asyncio.FIRST_COMPLETED)
                    count += sum(probe.result() for probe in done)
        return min(count, enough)

    def has_fenced_drive(self, group: str) -> bool:
        """Whether a drive of the group has failed its write test or a write."""
        return any(
            view.state == "fenced" or (view.state == "active" and view.id in self._fenced)
            for view in self.drives.values()
            if view.group == group
        )

    def _probe(self, drive_id: int) -> asyncio.Task[bool]:
        """The drive's pending probe, or a new one: they must not pile up behind a hung drive."""
        if drive_id not in self._probes:
            task = self._probes[drive_id] = asyncio.create_task(self._answers(drive_id))
            task.add_done_callback(lambda _: self._probes.pop(drive_id))
        return self._probes[drive_id]

    async def _answers(self, drive_id: int) -> bool:
        try:
            space = await self.store(drive_id).space()
        except StoreError:
            self._fenced.discard(drive_id)
            return False
        (self._fenced.add if space.is_fenced else self._fenced.discard)(drive_id)
        return not space.is_fenced

    async def close(self) -> None:
        if self._refreshing is not None:
            self._refreshing.cancel()
            with suppress(asyncio.CancelledError):
                await self._refreshing
        for probe in self._probes.values():
            probe.cancel()
        await self._routes.close()

    async def _keep_fresh(self, every_s: float) -> None:
        while True:
            await asyncio.sleep(every_s)
            try:
                await self.refresh()
            except (StoreError, psycopg.Error) as error:
                log.warning("Drive inventory refresh failed", extra={"why": str(error)})


class _Routes:
    """A store per drive and the connections per node, made on first use."""

    def __init__(self, settings: Nodes, key: NodeKey, disk: Disk, patience_s: float | None) -> None:
        self._settings = settings
        self._secret = key.secret
        self._disk = disk
        self._patience_s = patience_s
        self._host = this_host()
        self._nodes: dict[str, HttpNode] = {}
        self._sockets = LocalSockets(key.secret)
        # By drive and route. Both routes to a drive stay open: files may be in use on either.
        self._stores: dict[tuple[UUID, str], ShardStore] = {}

    def to(self, view: DriveView) -> ShardStore:
        route = view.address
        if view.socket and (view.node, view.socket) in self._sockets.reachable:
            route = view.socket
        store = self._stores.get((view.uuid, route))
        if store is None:
            store = self._stores[view.uuid, route] = self._make(view, route)
        return store

    async def probe(self, drives: dict[int, DriveView]) -> None:
        """Find out which nodes on this kernel can be reached through their sockets."""
        candidates: dict[NodeSocket, list[UUID]] = {}
        for view in drives.values():
            if self._settings.descriptors and view.socket and view.host == self._host:
                candidates.setdefault((view.node, view.socket), []).append(view.uuid)
        await self._sockets.probe(candidates)

    async def forget_all_but(self, drives: dict[int, DriveView]) -> None:
        """Close what no drive needs any more."""
        routes = {(one.uuid, to) for one in drives.values() for to in (one.address, one.socket)}
        for store in [self._stores.pop(route) for route in self._stores.keys() - routes]:
            await store.close()
        needed = {view.address for view in drives.values()}
        for address in set(self._nodes) - needed:
            await self._nodes.pop(address).close()

    async def close(self) -> None:
        """For good."""
        await self.forget_all_but({})

    def _make(self, view: DriveView, leads: str) -> ShardStore:
        timeout_s = self._settings.request_timeout_s
        if leads == view.socket:
            return LocalShardStore(
                view.uuid,
                socket=Path(leads),
                secret=self._secret,
                timeout_s=timeout_s,
                disk=self._disk,
                patience_s=self._patience_s,
            )
        node = self._nodes.get(leads)
        if node is None:
            node = HttpNode(leads, secret=self._secret, timeout_s=timeout_s)
            self._nodes[leads] = node
        return HttpShardStore(view.uuid, node)


def drive_view(row: tuple[object, ...]) -> DriveView:
    """The drive in a row of `DRIVES`. Only `drive_views` finds the disks that it shares."""
    fields: dict[str, Any] = dict(zip(DriveView.__slots__, row, strict=False))
    fields["disks"] = tuple(fields.get("disks") or ())
    return DriveView(**fields)


def drive_views(rows: Iterable[tuple[object, ...]]) -> list[DriveView]:
    """The drives in all rows of `DRIVES`."""
    views = list(map(drive_view, rows))
    volumes = defaultdict(list)
    for view in views:
        # The names of a lost drive's disks may belong to other disks by now.
        if view.device is not None and view.state != "gone":
            volumes[view.host].append((view.device, view.disks))
    shared = {
        (host, device): lowest
        for host, found in volumes.items()
        for device, lowest in failure_domains.group(found).items()
        if device != lowest
    }
    return [
        replace(view, disk_device=shared[view.file_system]) if view.file_system in shared else view
        for view in views
    ]
