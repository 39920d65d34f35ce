"""Sizes the reads of a download by the speed of its client and by the memory that is left."""

from __future__ import annotations

from time import monotonic

from objstore_core.base.io import budget, transfers

# The smallest window is covered by the request's admission.
SMALLEST, LARGEST = 64 << 10, 1 << 20
# Only time spent waiting for the client counts. The window is largest from about 6 MiB/s.
_HALF_LIFE_S = 0.25


class Window:
    """At most half of what the client took lately, so filling its socket buffer proves no speed."""

    __slots__ = ("_flow", "_reservation", "_sent_at")

    def __init__(self) -> None:
        self._reservation = budget.Reservation(budget.current().reads)
        self._sent_at: float | None = None
        if (transfer := transfers.current.get()) is not None:
            self._flow = transfer.flow
        else:
            self._flow = transfers.Flow()
            self._flow.recent_bytes = 4 * LARGEST

    def __del__(self) -> None:
        self.close()

    def resize(self) -> int:
        """The client has taken the last piece. Returns how much to read next."""
        flow = self._flow
        if self._sent_at is not None:
            flow.recent_bytes *= 0.5 ** ((monotonic() - self._sent_at) / _HALF_LIFE_S)
            self._sent_at = None
        size = LARGEST
        while size > SMALLEST:
            if 2 * size <= flow.recent_bytes and self.try_reserve(size):
                return size
            size //= 2
        self._reservation.release()
        return size

    def try_reserve(self, size: int) -> bool:
        """Reserve two pieces of this size: one is sent while the next is read."""
        return self._reservation.try_resize(2 * size)

    def sending(self, size: int) -> None:
        """A piece goes to the client. It may have been read while the window was larger."""
        self._flow.recent_bytes = min(self._flow.recent_bytes + size, 8 * LARGEST)
        self._sent_at = monotonic()
        if size > max(SMALLEST, self._reservation.amount):
            self._reservation.resize(size)

    def close(self) -> None:
        """Give the memory back."""
        self._reservation.release()
