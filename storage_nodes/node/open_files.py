"""The files that clients on other hosts are writing. The event loop and channels share them."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument, NodeUnreachable, ShardMissing
from storage_nodes.formats.shard_name import FileName
from storage_nodes.node.drafts import OpenFile
from storage_nodes.node.drive import Drive
from storage_nodes.stores.base import Purpose

# A drive, and the handle that the client chose.
Place = tuple[UUID, str]


def place_of(drive: UUID, handle: str) -> Place:
    """Raises `InvalidArgument` unless the handle is 32 hexadecimal digits."""
    if len(handle) != 32 or not set(handle) <= set("0123456789abcdef"):
        raise InvalidArgument("handle")
    return drive, handle


@dataclass(slots=True)
class _Opened:
    file: OpenFile
    used_at: float


class OpenFiles:
    """Each change is a single dictionary operation, so threads need no lock."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._files: dict[Place, _Opened] = {}

    def create(
        self,
        drive: Drive,
        place: Place,
        name: FileName,
        purpose: Purpose,
        size_bytes: int | None,
        header: bytes,
        *,
        uncached: bool,
    ) -> None:
        """Blocks. If a request and its repetition overlap, the first to finish keeps the handle."""
        if place in self._files:
            return
        if len(self._files) >= self._limit:
            raise NodeUnreachable("Too many files are open at this node.")
        file = drive.create(name, purpose, size_bytes, header)
        if uncached:
            drive.disk.bypass_cache(file.fd.fd)
        if self._files.setdefault(place, _Opened(file, clock.monotonic())).file is not file:
            drive.discard(file)

    def find(self, place: Place, name: FileName) -> OpenFile:
        """Raises `ShardMissing` unless a file of this name is open there."""
        opened = self._files.get(place)
        if opened is None or opened.file.name != name:
            raise ShardMissing("No such file is open here.", shard=name)
        opened.used_at = clock.monotonic()
        return opened.file

    def remove(self, place: Place) -> OpenFile | None:
        """The caller must discard the file that it gets."""
        opened = self._files.pop(place, None)
        return opened.file if opened else None

    def unused_since(self, moment: float) -> list[Place]:
        """`moment` is a monotonic time."""
        return [place for place, opened in self._files.copy().items() if opened.used_at < moment]
