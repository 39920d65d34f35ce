"""What replication needs of a destination."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from contextlib import aclosing
from uuid import UUID

from msgspec.structs import replace

from objstore_core.base.errors import NoSuchKey
from objstore_core.base.io.streams import EMPTY, Body
from objstore_features.replication.errors import Refused
from objstore_features.replication.formats.inventory import Entry
from objstore_features.replication.formats.manifest import Manifest, Piece, Progress
from objstore_features.replication.models import Transfer
from objstore_features.replication.transfers.changes import Change
from objstore_features.replication.transfers.pump import piece_bytes, size_class


class Target(ABC):
    """Its coroutines run on the loop of `objstore_core.base.io.bridge`."""

    # Whether `entries` lists every version by identity, or only the current objects.
    keeps_identity = True
    # Large transfers in flight that would have to start again if they were interrupted.
    unresumable = 0

    @property
    def takes_batches(self) -> bool:
        """Whether `apply_in_batch` saves requests at the moment."""
        return False

    async def apply_in_batch(self, change: Change) -> bool:
        """`apply`, in a request that other small changes share. It may raise `SendAlone`."""
        return await self.apply(change)

    @abstractmethod
    async def apply(self, change: Change) -> bool:
        """Send a change, or the next piece of a large one. Returns whether it is finished."""

    def follow_up(self, finished: Sequence[Transfer]) -> Iterable[UUID]:
        """Queue what these transfers made necessary, and return the ids of those versions.

        It runs in the transaction that deletes them, with their keys locked.
        """
        return ()

    @abstractmethod
    def entries(self, after: str) -> Iterator[Entry]:
        """What it holds, in the order of keys. Blocks."""

    @abstractmethod
    async def close(self) -> None: ...


class IdentityTarget(Target):
    """A destination that knows versions by their identity, so any request can be repeated."""

    def __init__(self) -> None:
        # By transfer, the offset that the destination asked for last.
        self._offsets: dict[int, int] = {}

    @abstractmethod
    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        """Apply one whole change. `NoSuchKey` if it amends a version that is not there."""

    @abstractmethod
    async def send_piece(self, key: str, manifest: Manifest, content: Body) -> Progress:
        """Add `manifest.piece` to a large put, or ask how much of it has arrived."""

    async def takes_pieces(self) -> bool:
        return True

    async def apply(self, change: Change) -> bool:
        transfer, key = change.transfer, change.transfer.key
        if transfer.action == Transfer.Action.DELETE:
            await self.send(key, Manifest(action="delete", identity=transfer.version_id), EMPTY)
            return True
        if change.version is None:
            return True
        manifest, lane = change.manifest(), size_class(transfer.size)
        if transfer.action == Transfer.Action.AMEND:
            await self._amend(key, manifest)  # a version that was deleted there stays deleted
            return True
        if lane == "large" and await self.takes_pieces():
            return await self._next_piece(change, manifest)
        may_be_there = transfer.attempted_at or transfer.last_error
        if lane != "small" and may_be_there and await self._amend(key, manifest):
            return True
        self.unresumable += lane == "large"
        try:
            async with aclosing(change.content(manifest, 0, manifest.body_bytes)) as content:
                await self.send(key, manifest, content)
        finally:
            self.unresumable -= lane == "large"
        return True

    async def _amend(self, key: str, manifest: Manifest) -> bool:
        """Whether the version is there."""
        try:
            await self.send(key, replace(manifest, action="amend"), EMPTY)
        except NoSuchKey:
            return False
        return True

    async def _next_piece(self, change: Change, manifest: Manifest) -> bool:
        transfer, size = change.transfer, piece_bytes(manifest.body_bytes)
        offset = self._offsets.pop(transfer.id, None)
        if offset is None:
            asking = replace(manifest, piece=Piece(size=size))
            progress = await self.send_piece(transfer.key, asking, EMPTY)
            if progress.is_complete:
                return True
            offset = progress.received
        if offset % size or offset >= manifest.body_bytes:
            raise Refused(f"The destination asked for the offset {offset}, where no piece starts.")
        manifest = replace(manifest, piece=Piece(size=size, offset=offset))
        stop = offset + manifest.request_bytes
        async with aclosing(change.content(manifest, offset, stop)) as content:
            progress = await self.send_piece(transfer.key, manifest, content)
        if progress.is_complete:
            return True
        if progress.received <= offset:
            raise Refused("The destination did not keep the pieces that it was sent.")
        self._offsets[transfer.id] = progress.received
        transfer.sent_bytes = min(progress.received, transfer.size)
        return False
