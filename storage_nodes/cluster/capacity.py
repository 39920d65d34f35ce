"""Whether writes fail for lack of space rather than for lack of working drives."""

from collections import Counter
from collections.abc import Collection, Iterable

from storage_nodes.cluster.inventory import DriveView
from storage_nodes.cluster.placement import pack_size


def is_full(
    drives: Iterable[DriveView], copies: int, segment_size: int, refused: Collection[int] = ()
) -> bool:
    """Whether enough drives work for `copies` copies of a new segment, but too few have room.

    `refused` are drives that have just reported being full, ahead of the recorded free space.
    """
    working = [drive for drive in drives if drive.can_take(0) and drive.size_bytes]
    working.sort(key=lambda drive: drive.available_bytes)  # quotas may differ; the largest counts
    # Drives on one file system share its free space.
    slots = {
        one.file_system: one.available_bytes // pack_size([one], segment_size) for one in working
    }
    candidates = Counter(drive.file_system for drive in working if drive.id not in refused)
    fitting = sum(min(count, slots[disk]) for disk, count in candidates.items())
    return fitting < copies <= len(working)
