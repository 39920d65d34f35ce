"""What writers and readers of segments must know of the cluster's drives, as one small interface.

`inventory` keeps the real one fresh from the database; tests put drives in memory behind it.
`Avoided` remembers, in this process, the drives that failed a moment ago.
"""

from collections.abc import Sequence
from typing import Protocol
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import DriveFull, NodeUnreachable
from storage_nodes.cluster.placement import Candidate
from storage_nodes.stores.base import ShardStore


class Fleet(Protocol):
    """The drives of the cluster, by their numbers."""

    @property
    def cluster(self) -> UUID:
        """Written into every shard's header."""

    def healthy(self) -> Sequence[Candidate]:
        """Drives that may be given new shards."""

    def store(self, drive_id: int) -> ShardStore:
        """One drive; raises DriveGone for one that cannot be reached at all."""


# A drive that failed a write is passed over for so long, if there are others: the cluster's view of
# it is a few seconds old.
AVOID_S = 10.0


class Avoided:
    """Drives that failed a moment ago."""

    def __init__(self, for_s: float = AVOID_S) -> None:
        self._for_s = for_s
        self._until: dict[int, float] = {}
        self._why: dict[int, str] = {}

    def add(self, drive_id: int, why: str = "") -> None:
        """`why` is the text of the error, which starts with its code."""
        self._until[drive_id] = clock.monotonic() + self._for_s
        self._why[drive_id] = why

    def add_briefly(self, drive_id: int) -> None:
        """For a failure that costs no time to try again, such as a refused connection."""
        self._until[drive_id] = clock.monotonic() + min(self._for_s, AVOID_S)
        self._why[drive_id] = ""

    def full(self) -> set[int]:
        """The drives that failed for lack of space."""
        return self._failed_with(DriveFull.code)

    def forget_full(self) -> None:
        """Space has been freed since those failed."""
        for drive_id in self.full():
            del self._until[drive_id], self._why[drive_id]

    def unreachable(self) -> set[int]:
        """The drives that failed because their node did not answer."""
        return self._failed_with(NodeUnreachable.code)

    def _failed_with(self, code: str) -> set[int]:
        now = clock.monotonic()
        return {
            drive_id
            for drive_id, why in self._why.items()
            if why.startswith(code) and self._until[drive_id] > now
        }

    def filter(self, drives: Sequence[Candidate], wanted: int) -> Sequence[Candidate]:
        """The drives without those, unless that leaves fewer than are wanted."""
        now = clock.monotonic()
        good = [drive for drive in drives if self._until.get(drive.id, 0.0) <= now]
        return good if len(good) >= wanted else drives
