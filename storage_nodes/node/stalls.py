"""Tells a drive whose writes hang from one that is only slow. It touches no disk.

An active store renews each drive's history mark every two seconds, so this needs no test write.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from objstore_core.base.clock import monotonic
from storage_nodes.volumes import block_devices

REASON = "a write that has not completed"
# Without any sign of progress, and in spite of the disk's progress with others' requests.
STALLED_AFTER_S, BUSY_FOR_S = 8.0, 60.0


class Stalls:
    """Thread-safe. `disks` are the kernel's names of the disks below the drive."""

    def __init__(self, disks: Sequence[str]) -> None:
        self._disks = disks
        self._pending: dict[object, float] = {}
        self._flushed_at = self._busy_at = float("-inf")
        self._completed: list[str] | None = None

    def begin(self) -> object:
        """Returns the token for `end`."""
        self._pending[token := object()] = monotonic()
        return token

    def end(self, token: object) -> None:
        self._pending.pop(token, None)

    def flushed(self) -> None:
        """A write has become durable."""
        self._flushed_at = monotonic()

    def is_stalled(self) -> bool:
        now = monotonic()
        waited_s = now - max(min(list(self._pending.values()), default=now), self._flushed_at)
        if waited_s < 1:
            self._completed = None
            return False
        # Gateways on this host write through descriptors, which only the kernel counts.
        before, self._completed = self._completed, self._completed_writes()
        if before is not None and before != self._completed:
            self._busy_at = now
        return min(waited_s, now - self._busy_at) >= STALLED_AFTER_S or waited_s >= BUSY_FOR_S

    def _completed_writes(self) -> list[str]:
        with suppress(OSError, IndexError):
            files = (block_devices.SYSFS / "block" / name / "stat" for name in self._disks)
            return [file.read_text().split()[4] for file in files]
        return []
