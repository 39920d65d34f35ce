"""How many losses data written now would survive, and why not more. Pure.

Here: what placement would really do with the drives there are, judged by its worst sample.
Not here: what was written before (`redundancy`), the metadata's own tolerance.

Losing a drive, a node, a zone or a physical disk loses all shards on it. Two drives on one file
system, or on partitions or volumes of one disk, count as one disk.
Likewise, the nodes of one host count as one node.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar
from uuid import UUID

from storage_nodes.cluster.placement import Candidate, in_group, place
from storage_nodes.policy import StoragePolicy

# Segments whose placement is tried; fixed ids, so that the answer is stable.
_SAMPLES = [
    UUID(int=number * 0x9E3779B97F4A7C15F39CC0605CEDC835 % (1 << 128)) for number in range(1, 97)
]


class Placed(Candidate, Protocol):
    """A drive, and what it shares its fate with."""

    @property
    def node(self) -> Hashable: ...

    @property
    def disk(self) -> Hashable: ...


Drive = TypeVar("Drive", bound=Candidate)


@dataclass(frozen=True, kw_only=True)
class Tolerance:
    """Losses survived, of each kind alone, by data written under a policy now."""

    policy: str
    layout: str
    shards: int
    needed: int
    drives: int
    nodes: int
    zones: int
    disks: int
    until_coded: int  # drives that may be lost while a fresh small object is not coded yet
    reason: str


def tolerance(drives: Sequence[Placed], policy: StoragePolicy) -> Tolerance:
    """What data written under `policy` onto these drives would survive."""
    drives = in_group(drives, policy)
    now = _layout_now(drives, policy)
    units: dict[str, Callable[[Placed], Hashable]] = {
        "drives": lambda drive: drive.id,
        "nodes": lambda drive: drive.machine,
        "zones": lambda drive: drive.zone,
        "disks": lambda drive: drive.disk,
    }
    kinds = dict(zip(units, losses_by_unit(drives, policy, list(units.values())), strict=True))
    shards = len(place(drives, now, _SAMPLES[0]))
    return Tolerance(
        policy=policy.name,
        layout=now.layout,
        shards=shards,
        needed=now.needed,
        until_coded=max(0, min(policy.copies_fast, len(drives)) - 1),
        reason=_reason(drives, policy, now, kinds),
        **kinds,
    )


def losses_by_unit(
    drives: Sequence[Drive], policy: StoragePolicy, units: Sequence[Callable[[Drive], Hashable]]
) -> list[int]:
    """For each way to group drives into units, how many units the worst sample may lose."""
    by_id = {drive.id: drive for drive in in_group(drives, policy)}
    now = _layout_now(list(by_id.values()), policy)
    placements = [place(by_id.values(), now, sample) for sample in _SAMPLES]
    return [
        min(
            losses_survived(Counter(unit(by_id[one]) for one in placed), len(placed) - now.needed)
            for placed in placements
        )
        for unit in units
    ]


def _layout_now(drives: Sequence[Candidate], policy: StoragePolicy) -> StoragePolicy:
    return policy if len(drives) >= policy.width else policy.staged()


def losses_survived(held: Counter[Hashable], spare: int) -> int:
    """How many units may be lost, the fullest first, while `spare` shards suffice."""
    survived = 0
    for count in sorted(held.values(), reverse=True):
        spare -= count
        if spare < 0:
            break
        survived += 1
    return survived


def _reason(
    drives: Sequence[Placed], policy: StoragePolicy, now: StoragePolicy, kinds: dict[str, int]
) -> str:
    """What limits it, in one sentence: the gravest first."""
    count = len(drives)
    disks = len({drive.disk for drive in drives})
    zones = len({drive.zone for drive in drives})
    if not drives:
        return "No drive can be written to."
    if count < policy.width:
        few = f"{policy.name} needs {policy.width} drives and {count} can be written to"
        copies = min(now.width, count)
        kept = f"{copies} {'copy' if copies == 1 else 'copies'}"
        return f"{few}: new data is kept as {kept} until there are more."
    if now.width == 1:
        return "There is no redundancy: losing a drive loses the data on it."
    if disks == 1:
        return (
            f"All {count} drives share one physical disk: data survives the loss of drive"
            " directories, but not of that disk."
        )
    if kinds["disks"] < kinds["drives"]:
        return f"The {count} drives share {disks} physical disks: one may hold several shards."
    if kinds["zones"] == 0:
        return (
            f"With {zones} zone{'s' * (zones > 1)} one zone holds more shards than the policy can"
            " lose."
        )
    unit = "disk" if all(getattr(drive, "disks", True) for drive in drives) else "file system"
    return f"Every shard of a segment is on a separate {unit}, spread over {zones} zones."
