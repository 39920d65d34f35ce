"""Which drives should hold which shard of a segment.

Weighted consistent hashing in its rendezvous form: every drive draws a number for every segment,
scaled by its weight (a drive is as many virtual nodes as its weight says, without a ring to keep),
and the segment lives on the drives that drew best. So a drive holds segments in proportion to its
weight, a new drive takes only what it now wins, and a drive that leaves moves only what it held.

Only drives of the policy's group are used, and two shards of a segment never share a drive. A zone
gets more than `policy.zone_cap` shards only when there are too few zones. Within that limit, shards
are spread evenly over hosts, and then over their nodes and their physical disks.

Here: pure arithmetic. Not here: which drives are healthy (the caller gives those), moving bytes.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from hashlib import blake2b
from math import log
from typing import NamedTuple, Protocol, TypeVar
from uuid import UUID

from storage_nodes.policy import LARGEST_PACKED, StoragePolicy

# A pack takes at most one part in so many of a drive, but always has room for the largest record.
_PACKS_PER_DRIVE = 128
_SMALLEST_PACK = LARGEST_PACKED + (1 << 20)


class Candidate(Protocol):
    """What placement must know of a drive."""

    @property
    def id(self) -> int: ...

    @property
    def zone(self) -> object: ...

    @property
    def node(self) -> object: ...

    @property
    def machine(self) -> object:
        """The host: several nodes may run on one."""

    @property
    def group(self) -> str: ...

    @property
    def weight(self) -> float: ...

    @property
    def size_bytes(self) -> int: ...

    @property
    def free_bytes(self) -> int: ...


Drive = TypeVar("Drive", bound=Candidate)


def machine_of(zone: int, address: str) -> tuple[int, str]:
    """Nodes at one address share a host, unless their zones say that they stand for several."""
    return zone, address.rpartition(":")[0]


def disk_of(drive: Candidate) -> object:
    """The drive's physical disk. A candidate that names none has a disk of its own."""
    return getattr(drive, "disk", drive.id)


class Spread(NamedTuple):
    """Over how many zones, hosts and drives the copies of something are spread."""

    zones: int
    hosts: int
    drives: int

    @classmethod
    def of(cls, drives: Collection[Candidate]) -> "Spread":
        zones, hosts = {one.zone for one in drives}, {one.machine for one in drives}
        return cls(len(zones), len(hosts), len(drives))

    def covers(self, other: "Spread") -> bool:
        """Whether it is at least as wide in every respect."""
        return all(own >= theirs for own, theirs in zip(self, other, strict=True))


def in_group(drives: Iterable[Drive], policy: StoragePolicy) -> list[Drive]:
    """The drives that may hold data of this policy."""
    return [drive for drive in drives if drive.group == policy.group]


def pack_size(drives: Iterable[Candidate], segment_size: int) -> int:
    """The bytes that a new pack allocates on these drives: fewer on a small disk."""
    sizes = (max(_SMALLEST_PACK, one.size_bytes // _PACKS_PER_DRIVE >> 20 << 20) for one in drives)
    return min([segment_size, *sizes])


def weighted_capacity(drive: Candidate) -> float:
    """What the drive's share of its group's data should be proportional to."""
    return drive.weight * max(drive.size_bytes, 1)


def free_fraction(drive: Candidate) -> float:
    """The part of the drive that is free; never quite zero."""
    return min(1.0, max(drive.free_bytes, 1) / max(drive.size_bytes, 1))


def place(drives: Iterable[Candidate], policy: StoragePolicy, segment_id: UUID) -> list[int]:
    """Drive ids for the shards 0..width-1 of a segment; fewer when there are too few drives."""
    return replace(drives, policy, segment_id, keep=(), count=policy.width)


def place_stably(
    drives: Iterable[Candidate], policy: StoragePolicy, seed: UUID, kept: Sequence[Candidate] = ()
) -> list[int]:
    """Like `place`, but over all groups, and with a result that does not change as drives fill.

    Drives in the zones and on the nodes of `kept` come last.
    """
    ranked = _ranked(drives, seed, lambda drive: drive.weight)
    return _choose(ranked, policy.width, policy.zone_cap, kept)


def replace(
    drives: Iterable[Candidate],
    policy: StoragePolicy,
    segment_id: UUID,
    *,
    keep: Collection[int],
    count: int,
) -> list[int]:
    """Up to `count` further drives for a segment whose other shards stay on the drives `keep`.

    Drives of `keep` are never chosen. They count towards their zone and node if among `drives`.
    """
    known = list(drives)
    kept = [drive for drive in known if drive.id in keep]
    free = (drive for drive in in_group(known, policy) if drive.id not in keep)
    return _choose(_ranked(free, segment_id, _write_weight), count, policy.zone_cap, kept)


def _write_weight(drive: Candidate) -> float:
    # Squared, because a segment takes most drives of a small cluster, which flattens the weights.
    return weighted_capacity(drive) * free_fraction(drive) ** 2


def _choose(
    ranked: Sequence[Candidate], count: int, zone_cap: int, kept: Sequence[Candidate]
) -> list[int]:
    zones = Counter(drive.zone for drive in kept)
    hosts = Counter(drive.machine for drive in kept)
    nodes = Counter(drive.node for drive in kept)
    disks = Counter(map(disk_of, kept))
    waiting = list(ranked)
    chosen: list[int] = []
    while waiting and len(chosen) < count:
        crowding = [
            (
                max(zones[one.zone] + 1, zone_cap),
                hosts[one.machine],
                nodes[one.node],
                disks[disk_of(one)],
            )
            for one in waiting
        ]
        drive = waiting.pop(crowding.index(min(crowding)))
        zones[drive.zone] += 1
        hosts[drive.machine] += 1
        nodes[drive.node] += 1
        disks[disk_of(drive)] += 1
        chosen.append(drive.id)
    return chosen


def _ranked(
    drives: Iterable[Candidate], segment_id: UUID, weight: Callable[[Candidate], float]
) -> list[Candidate]:
    """Best draw first; drives without weight hold nothing new."""
    seed = segment_id.bytes
    weighted = (drive for drive in drives if weight(drive) > 0)
    return sorted(weighted, key=lambda drive: (_draw(seed, drive) / weight(drive), drive.id))


def _draw(seed: bytes, drive: Candidate) -> float:
    """Exponential: divided by weights, each drive's is the smallest in due proportion."""
    digest = blake2b(drive.id.to_bytes(8, "big"), digest_size=8, key=seed).digest()
    uniform = (int.from_bytes(digest, "big") + 1) / (2**64 + 1)
    return -log(uniform)
