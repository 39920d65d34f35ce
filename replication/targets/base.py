"""What replication needs of a destination."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator

from core.io.streams import Body
from replication.inventory import Entry
from replication.manifest import Manifest


class Unavailable(Exception):
    """The destination accepts nothing at the moment."""


class Refused(Exception):
    """The destination refused this change."""


class Target(ABC):
    """Its coroutines run on the loop of `core.io.bridge`."""

    # Whether `entries` lists every version by identity, or only the current objects.
    keeps_identity = True

    @abstractmethod
    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        """Apply one change. `NoSuchKey` if it amends a version that is not there."""

    @abstractmethod
    def entries(self, after: str) -> Iterator[Entry]:
        """What it holds, in the order of keys. Blocks."""

    @abstractmethod
    async def close(self) -> None: ...
