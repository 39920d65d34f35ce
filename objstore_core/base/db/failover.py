"""Lets new connections wait for the next primary, so that a short outage fails no request."""

from __future__ import annotations

from time import monotonic

RETRY_EVERY_S = 0.25
# Failures further apart than this belong to different outages.
_FORGET_AFTER_S = 60.0


class Outage:
    """The wait counts from the first failure, so a long outage is answered quickly with errors."""

    def __init__(self) -> None:
        self._began_at = self._failed_at = float("-inf")

    def may_wait(self, limit_s: float) -> bool:
        """Note a failed attempt to connect, and say whether another is worthwhile."""
        now = monotonic()
        if now - self._failed_at > _FORGET_AFTER_S:
            self._began_at = now
        self._failed_at = now
        return now - self._began_at < limit_s

    def end(self) -> None:
        self._failed_at = float("-inf")
