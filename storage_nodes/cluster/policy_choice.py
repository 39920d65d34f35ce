"""Which storage policy suits a set of drives, and which of two policies protects more. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from storage_nodes.cluster.inventory import DriveView
from storage_nodes.cluster.tolerance import losses_by_unit
from storage_nodes.policy import StoragePolicy, for_drive_count, policy

# Tried in this order when the usual policy would not survive a host: roughly by space taken.
_ALTERNATIVES = ("ec-4-2", "ec-5-3", "ec-4-3", "ec-3-2", "ec-3-3", "ec-2-2", "rep-3")


class Protection(NamedTuple):
    """How many hosts, zones or drives may be lost."""

    hosts: int
    zones: int
    drives: int

    def exceeds(self, other: Protection) -> bool:
        """Whether it survives a host where `other` does not, or is better with no trade-off."""
        if (self.hosts > 0) != (other.hosts > 0):
            return self.hosts > 0
        return self != other and all(own >= theirs for own, theirs in zip(self, other, strict=True))


def protection(drives: Sequence[DriveView], chosen: StoragePolicy) -> Protection:
    """What data under this policy survives once it is at rest on these drives."""
    units = (lambda drive: drive.machine, lambda drive: drive.zone, lambda drive: drive.id)
    return Protection(*losses_by_unit(drives, chosen, units))


def best_for(drives: Sequence[DriveView]) -> StoragePolicy:
    """The policy for this number of drives, or the cheapest other one that survives a host."""
    usual = for_drive_count(len(drives))
    if len({drive.machine for drive in drives}) < 2:
        return usual
    fitting = (one for one in (usual, *map(policy, _ALTERNATIVES)) if one.width <= len(drives))
    return next((one for one in fitting if protection(drives, one).hosts > 0), usual)
