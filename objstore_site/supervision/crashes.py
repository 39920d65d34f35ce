"""Tells a process that keeps dying from one that died once."""

from __future__ import annotations

from time import monotonic

DEATHS, WITHIN_S = 3, 300.0


class Crashes:
    """A process keeps dying from its third death in five minutes, until five pass without one."""

    def __init__(self) -> None:
        self._deaths: dict[str, list[float]] = {}
        self._causes: dict[str, str] = {}

    def note(self, name: str, cause: str) -> bool:
        """Count a death. Returns whether it deserves a line of its own."""
        is_known, now = name in self.repeating(), monotonic()
        self._deaths[name] = [*self._deaths.get(name, ()), now][-DEATHS:]
        if not is_known and sum(now - at < WITHIN_S for at in self._deaths[name]) == DEATHS:
            self._causes[name] = cause
        return not is_known

    def repeating(self) -> dict[str, str]:
        """The names of those that keep dying, each with the cause of its third death."""
        since = monotonic() - WITHIN_S
        self._causes = {k: v for k, v in self._causes.items() if self._deaths[k][-1] > since}
        return self._causes
