"""Groups the file systems of a host that one disk's failure can take together."""

from __future__ import annotations

from collections.abc import Iterable

from objstore_core.base.wording import counted

UNKNOWN_DISKS = "Some physical disks are unknown, so drives may share a disk and fail together."


def group(volumes: Iterable[tuple[int, Iterable[str]]]) -> dict[int, int]:
    """Given each volume's device and disks, map each device to the lowest one of its group.

    Volumes with a disk in common form a group. One whose disks are unknown stands alone.
    """
    groups: list[set[int | str]] = []
    for device, disks in volumes:
        members: set[int | str] = {device, *disks}
        merged = members.union(*(one for one in groups if one & members))
        groups = [*(one for one in groups if not one & members), merged]
    devices = ([member for member in one if isinstance(member, int)] for one in groups)
    return {device: min(one) for one in devices for device in one}


def count_text(total: int, unknown: int) -> str:
    """A number of groups in words. The disks of `unknown` of them are not known."""
    known = counted(total - unknown, "physical disk")
    if not unknown:
        return known
    others = f"{counted(unknown, 'file system')} (physical disks unknown)"
    return others if unknown == total else f"{known} and {others}"
