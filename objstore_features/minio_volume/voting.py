"""Decides which versions of a key exist, when the drives of an erasure set disagree."""

import os
from collections import defaultdict
from dataclasses import dataclass, field

from objstore_features.minio_volume import xl_meta
from objstore_features.minio_volume.drives import ABSENT, Drive, ErasureSet
from objstore_features.minio_volume.errors import Reason, Unreadable
from objstore_features.minio_volume.xl_meta import Entry

# Healing, rebalancing and replication leave these different without changing the version.
_BOOKKEEPING = ("inline-data", "healing", "data-mov", "replica", "x-amz-replication-status")


@dataclass(frozen=True, slots=True)
class Copy:
    """One drive's share of a version."""

    drive: Drive
    shard: int  # from 0
    inline_offset: int | None
    stamp: tuple[int, ...]  # of the xl.meta that the offset refers to


@dataclass(slots=True)
class Candidate:
    """A version as some drives record it."""

    entry: Entry
    copies: list[Copy]
    problem: Unreadable | None = None


@dataclass(slots=True)
class Result:
    elected: list[Candidate] = field(default_factory=list)
    outvoted: list[Candidate] = field(default_factory=list)
    problem: Unreadable | None = None


def stamp_of(descriptor: int) -> tuple[int, ...]:
    """Changes when the file is rewritten or replaced."""
    status = os.fstat(descriptor)
    return status.st_ino, status.st_mtime_ns, status.st_size


def vote(erasure_set: ErasureSet, path: str) -> Result:
    """A version is outvoted only on evidence: missing drives and damaged records abstain."""
    writes: defaultdict[object, list[Candidate]] = defaultdict(list)
    voters, faults = set(), []
    for drive in erasure_set.drives:
        try:
            for write, (entry, copy) in _load(drive, path).items():
                _count(writes[write], entry, copy)
        except ABSENT:
            pass
        except (OSError, Unreadable) as error:
            faults.append(drive.fault(error) if isinstance(error, OSError) else error)
            continue
        if not drive.is_healing:
            voters.add(drive)
    result, size = Result(), erasure_set.size
    if faults and (2 * len(voters) < size or (not writes and 2 * len(voters) == size)):
        result.problem = faults[0]
    rivals = defaultdict(list)
    for candidate in (_merge(variants, size) for variants in writes.values()):
        if 2 * len(voters - {copy.drive for copy in candidate.copies}) > size:
            result.outvoted.append(candidate)
        else:
            rivals[candidate.entry.id].append(candidate)
    for candidates in rivals.values():
        winner = _elect(candidates, size)
        result.elected.append(winner)
        result.outvoted += [one for one in candidates if one is not winner]
    return result


def _load(drive: Drive, path: str) -> dict[object, tuple[Entry, Copy]]:
    """A drive's versions, by the fields that never change after a write."""
    with open(f"{path}/{xl_meta.FILE_NAME}", "rb", 8192, opener=drive.open) as file:
        stamp, record = stamp_of(file.fileno()), xl_meta.parse(file)
    versions: dict[object, tuple[Entry, Copy]] = {}
    for entry in record.entries:
        shape = entry.data_shards, entry.block_bytes, entry.numbers, entry.stored_sizes
        copy = Copy(drive, entry.shard_number - 1, record.inline.get(entry.version_id), stamp)
        versions[entry.id, entry.modified_ns, entry.directory, shape] = entry, copy
    return versions


def _count(variants: list[Candidate], entry: Entry, copy: Copy) -> None:
    """Tags and locks change without a new time, so one write can have variants."""
    for variant in variants:
        known = variant.entry
        differences = (
            known.user.items() ^ entry.user.items(),
            known.system.items() ^ entry.system.items(),
        )
        if all(name.startswith(_BOOKKEEPING) for pairs in differences for name, _ in pairs):
            variant.copies.append(copy)
            return
    variants.append(Candidate(entry, [copy]))


def _merge(variants: list[Candidate], set_size: int) -> Candidate:
    """The most common variant, with the shards of all."""
    best, *others = sorted(variants, key=lambda one: len(one.copies), reverse=True)
    # With less than half of the set, the missing drives could have made another one the majority.
    if others and (len(others[0].copies) == len(best.copies) or 2 * len(best.copies) < set_size):
        best.problem = Unreadable(Reason.TIE, "No majority of drives agrees on its metadata.")
    best.copies += [copy for other in others for copy in other.copies]
    return best


def _elect(candidates: list[Candidate], set_size: int) -> Candidate:
    """Chooses among the writes that share a version id."""

    def quorum(candidate: Candidate) -> int:
        return candidate.entry.data_shards or (set_size + 1) // 2

    complete = [one for one in candidates if len(one.copies) >= quorum(one)]
    winner = max(complete or candidates, key=lambda one: one.entry.modified_ns)
    if len(complete) > 1:
        winner.problem = Unreadable(Reason.TIE, "The drives are evenly split between two writes.")
    elif not complete:
        message = f"It is on {len(winner.copies)} of the {quorum(winner)} drives that it needs."
        winner.problem = Unreadable(Reason.TOO_FEW_SHARDS, message)
    return winner
