"""What a drive gives up as it fills, and in which order. See docs/space.md."""

from __future__ import annotations

from typing import NamedTuple

DEFAULT_COMPACT_BELOW = 0.6
# For waiting writes. Each pass ends before the next begins, so the highest yields come first.
SHORTAGE_PASSES = (0.5, 0.9, 0.99)
_LOW_COMPACT_BELOW = 0.8
_REPLACED_FRACTION = 0.05


class Allowance(NamedTuple):
    """`replaced_bytes` is the part of the trash for files whose content exists elsewhere."""

    replaced_bytes: int
    trash_bytes: int
    compact_below: float


def allowance(
    size_bytes: int,
    room_bytes: int,
    *,
    trash_fraction: float = 1.0,
    compact_below: float = DEFAULT_COMPACT_BELOW,
) -> Allowance:
    """`room_bytes` would be free above the reserve without any trash.

    1. Replaced files, which no restore needs, go first, and never take much.
    2. Deleted data stays while a quarter of the disk is free, and then goes oldest first. That
       is before any warning about space. It keeps a fifth of the room, for the latest deletes.
    3. If not even a tenth can be freed that way, compaction takes fuller segments.
    4. A write without room takes the rest of the trash, and starts `SHORTAGE_PASSES`.
    """
    spare_bytes = max(room_bytes - size_bytes // 4, room_bytes // 5)
    trash_bytes = min(spare_bytes, int(trash_fraction * size_bytes))
    replaced_fraction = trash_fraction if trash_fraction < 1 else _REPLACED_FRACTION
    if room_bytes < size_bytes // 10 and compact_below == DEFAULT_COMPACT_BELOW:
        compact_below = _LOW_COMPACT_BELOW
    replaced_bytes = min(int(replaced_fraction * size_bytes), room_bytes // 5, trash_bytes)
    return Allowance(replaced_bytes, trash_bytes, compact_below)
