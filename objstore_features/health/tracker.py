"""Decides when a problem has begun and ended, from repeated checks. It does no I/O."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from objstore_features.health.problems import Problem, State

CONFIRM_S, CONFIRM_WARNING_S = 8.0, 45.0
# A serious problem that comes and goes counts once it has appeared this often.
_APPEARANCES = 4
# Each return of a problem makes it wait four times as long for its end.
CLEAR_S, LONGEST_CLEAR_S = 20.0, 3600.0
_REMEMBER_S = 6 * 3600.0
# For how long a problem that has ended still explains its consequences.
AFTERMATH_S = 600.0


@dataclass
class _Entry:
    problem: Problem
    # When it appeared or disappeared.
    since: float
    is_present: bool = False
    is_open: bool = False
    announced: State = State.HEALTHY
    appearances: int = 0
    endings: int = 0

    @property
    def due_at(self) -> float:
        if not self.is_present:
            return self.since + min(CLEAR_S * (1 << 2 * self.endings), LONGEST_CLEAR_S)
        # A consequence may show before its cause.
        if self.problem.level is State.WARNING or self.problem.kind.causes:
            return self.since + CONFIRM_WARNING_S
        return self.since + (0 if self.appearances >= _APPEARANCES else CONFIRM_S)


class Tracker:
    """Times are those of a monotonic clock."""

    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}
        self._now = 0.0

    @property
    def open(self) -> dict[str, Problem]:
        """By key: the problems that have begun and not ended."""
        return {key: one.problem for key, one in self._entries.items() if one.is_open}

    @property
    def unconfirmed_codes(self) -> set[str]:
        """Of the problems that are present, but have not lasted long enough to begin."""
        entries = self._entries.values()
        return {one.problem.code for one in entries if one.is_present and not one.is_open}

    @property
    def due_at(self) -> float:
        """When another check could confirm a beginning or an end."""
        waiting = (one for one in self._entries.values() if one.is_present != one.is_open)
        return min((one.due_at for one in waiting), default=float("inf"))

    def adopt(self, problem: Problem, now: float) -> None:
        """Take over a problem that another process has announced, so that its end is noticed."""
        if problem.key not in self.open:
            self._entries[problem.key] = _Entry(problem, now, is_present=True, is_open=True)

    def forget(self, key: str) -> None:
        self._entries.pop(key, None)

    def observe(
        self, problems: Iterable[Problem], now: float, *, is_complete: bool = True
    ) -> tuple[list[Problem], list[Problem]]:
        """Returns those that began or got worse, and those that ended.

        After an incomplete check, the absence of a problem means nothing.
        """
        self._now, began, ended = now, [], []
        seen = {one.key: one for one in sorted(problems, key=lambda one: one.level.rank)}
        for key, problem in seen.items():
            entry = self._entries.setdefault(key, _Entry(problem, now))
            if not entry.is_present:
                entry.appearances = entry.appearances + 1 if now < entry.since + AFTERMATH_S else 1
                entry.is_present, entry.since = True, now
            entry.problem = problem
            if (entry.is_open or now >= entry.due_at) and problem.level.rank > entry.announced.rank:
                entry.is_open, entry.announced = True, problem.level
                began.append(problem)
        codes = {one.code for one in seen.values()}
        # These may be an open problem under a new subject, so its all-clear waits for them.
        unconfirmed = self.unconfirmed_codes
        for key in sorted(self._entries.keys() - seen.keys()) if is_complete else ():
            entry = self._entries[key]
            if entry.is_open and entry.is_present and codes & set(entry.problem.kind.hidden_by):
                continue
            if entry.is_present:
                entry.is_present, entry.since = False, now
            elif entry.is_open and entry.problem.code in unconfirmed:
                continue
            elif entry.is_open and now >= entry.due_at:
                self._entries[key] = _Entry(entry.problem, now, endings=min(entry.endings + 1, 9))
                ended.append(entry.problem)
            elif now > entry.since + _REMEMBER_S:
                del self._entries[key]
        return began, ended

    def deserves_message(self, problem: Problem) -> bool:
        """Whether it was there at the last check, and nothing else explains it."""
        return self._entries[problem.key].is_present and not any(
            one.is_open or (one.endings and self._now < one.since + AFTERMATH_S)
            for one in self._entries.values()
            if one.problem.code in problem.kind.causes
        )
