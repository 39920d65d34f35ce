"""The drives as a worker process reaches them: opened once per process, used from its bridge loop.

Here: which drives there are, which take writes, which are lost; running byte work for a handler.
Not here: what the families do with them.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Collection, Coroutine, Mapping, Sequence
from concurrent.futures import Future
from typing import Any, Protocol, TypeVar
from uuid import UUID

from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.errors import NodeUnreachable
from objstore_core.base.io import bridge
from objstore_core.base.io.malloc import keep_freed_buffers
from objstore_core.base.settings.scaling import TINY_BYTES
from storage_nodes.cluster.fleet import Avoided
from storage_nodes.cluster.inventory import Inventory
from storage_nodes.cluster.placement import Candidate
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.verify.shard import Expected, Verdict
from storage_nodes.node import keyfile
from storage_nodes.stores.base import ShardStore
from storage_nodes.stores.verifier import Verifier

Result = TypeVar("Result")

# Foreground requests go first: the families are in no hurry by the second.
NICENESS = 10
# How often the drives are looked at while a job runs, or none does; each begins with a look.
LOOK_EVERY_S = 5.0
# Each time it is tried again, a slow drive may hold up the journal for seconds.
AVOID_S = 300.0


class Storage(Protocol):
    """What the families need of the cluster's drives."""

    # Drives without which a file of the journal was written.
    avoided: Avoided

    @property
    def cluster(self) -> UUID:
        """Written into every shard's header."""

    @property
    def stores(self) -> Mapping[int, ShardStore]:
        """Every drive that can be asked."""

    @property
    def drives(self) -> Mapping[int, Candidate]:
        """Every drive that has not been removed, whatever its state."""

    def refresh(self) -> None:
        """Look at the cluster anew."""

    def writable(self) -> Sequence[Candidate]:
        """Drives that may be given shards, and answer."""

    def for_journal(self) -> Sequence[Candidate]:
        """Drives that take files of the journal, full ones into their reserve, and answer."""

    def silent(self) -> Sequence[Candidate]:
        """Drives that might take files of the journal, but have let this process wait in vain."""

    def is_lost(self, drive: int) -> bool:
        """Whether its shards are to be put back elsewhere."""

    def is_removed(self, drive: int) -> bool:
        """Whether it will not come back."""

    def away(self) -> Collection[int]:
        """Drives that cannot be asked, and may come back."""

    async def verify(self, drive: int, name: ShardName, expected: Expected) -> Verdict:
        """Have the drive's node verify a shard."""


class ClusterStorage:
    """The real one."""

    def __init__(self) -> None:
        current = config()
        if current.memory.limit >= TINY_BYTES:
            keep_freed_buffers()
        key = keyfile.load(current.nodes.key_file)
        self.cluster = key.cluster
        self._verifier = Verifier(key.secret, current.jobs.drive_timeout_s)
        self.stores: dict[int, ShardStore] = {}
        self.avoided = Avoided(AVOID_S)
        lanes = Lanes(current.database, lookup=1, commit=1, waiting=1, misc=1, name="worker")
        # A drive that hangs would hold the job, and its lease be renewed, for as long as it does.
        patience_s = current.jobs.drive_timeout_s
        opening = Inventory.open(lanes, current, patience_s=patience_s, every_s=LOOK_EVERY_S)
        self._inventory = bridge.run(opening)

    @property
    def drives(self) -> Mapping[int, Candidate]:
        return self._inventory.drives

    def refresh(self) -> None:
        self.stores = bridge.run(self._look())

    def writable(self) -> Sequence[Candidate]:
        return [drive for drive in self._inventory.healthy() if not self._is_silent(drive.id)]

    def for_journal(self) -> Sequence[Candidate]:
        return [one for one in self._inventory.taking_writes() if not self._is_silent(one.id)]

    def silent(self) -> Sequence[Candidate]:
        return [one for one in self._inventory.taking_writes() if self._is_silent(one.id)]

    def is_lost(self, drive: int) -> bool:
        view = self._inventory.drives.get(drive)
        return view is None or view.state == "gone"

    def is_removed(self, drive: int) -> bool:
        return drive not in self._inventory.drives

    def away(self) -> Collection[int]:
        return [drive for drive in self._inventory.drives if self.is_lost(drive)]

    async def verify(self, drive: int, name: ShardName, expected: Expected) -> Verdict:
        view = self._inventory.drives.get(drive)
        if view is None or view.node_state != "up":
            raise NodeUnreachable("The drive's node is down.")
        return await self._verifier.verify(view.address, view.uuid, name, expected)

    def _is_silent(self, drive: int) -> bool:
        return drive in self.stores and self.stores[drive].is_silent

    async def _look(self) -> dict[int, ShardStore]:
        await self._inventory.refresh()
        drives = [drive for drive in self._inventory.drives if not self.is_lost(drive)]
        return {drive: self._inventory.store(drive) for drive in drives}


_opened: tuple[int, Storage] | None = None
_opening = threading.Lock()


def storage() -> Storage:
    """This process's view of the drives, fresh."""
    global _opened
    with _opening:
        if _opened is None or _opened[0] not in (os.getpid(), 0):
            os.nice(max(0, NICENESS - os.nice(0)))
            _opened = (os.getpid(), ClusterStorage())
    _opened[1].refresh()
    return _opened[1]


def install(given: Storage | None) -> None:
    """Use these drives in this process from now on (tests); None: open the real ones when asked."""
    global _opened
    _opened = None if given is None else (0, given)


def run(work: Coroutine[Any, Any, Result]) -> Result:
    """Byte work, done by the loop of this process; the lease is renewed meanwhile."""
    return bridge.run(work)


def start(work: Coroutine[Any, Any, Result]) -> Future[Result]:
    """The same, not waited for."""
    return asyncio.run_coroutine_threadsafe(work, bridge.loop())
