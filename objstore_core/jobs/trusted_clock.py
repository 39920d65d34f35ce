"""The time by which things expire: the database's clock, less the jumps that are still in doubt.

A shutdown looks the same as a clock that was set ahead, so both count as jumps. Each has its own
waiting time, so that a store which runs only briefly each day still catches up.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db import transaction

from objstore_core.base import clock, clock_jumps
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import RESCHEDULE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import ClockState

log = logging.getLogger(__name__)

OBSERVE_EVERY_S = 60.0

_READING = "SELECT 1 AS id, seen, jumps FROM clock_reading()"
_RESTORE = """
INSERT INTO clock_state (id, seen, jumps) SELECT 1, seen, jumps FROM clock_reading()
ON CONFLICT DO NOTHING
"""
# Only when other changes have been journaled since, so that the drives of an idle store can rest.
_JOURNAL_READING = """
UPDATE clock_state SET journaled = seen
 WHERE journaled IS NULL OR journaled > seen
    OR (SELECT copied FROM journal_state) BETWEEN journaled + interval '10 min' AND seen
"""
_SLEPT = """
UPDATE clock_state SET seen = %(until)s
 WHERE seen BETWEEN %(until)s - make_interval(secs => %(most_s)s) AND %(until)s
"""


class Jump(NamedTuple):
    """`wait_s` is how much longer the store must run before it believes the jump."""

    size_s: float
    wait_s: float


@dataclass(frozen=True)
class ExpiryHold:
    """The jumps in doubt, as operators see them. It is false if there are none."""

    jump_s: float
    wait_s: float

    def __bool__(self) -> bool:
        return self.jump_s > 0

    @property
    def problem(self) -> str:
        """The cause and its effect."""
        return (
            f"The clock skipped {_duration(self.jump_s)}: the store was not running, or the clock"
            " was set ahead. Expiry and Object Lock retention do not count that time until the"
            f" store has run for another {_duration(self.wait_s)}."
        )

    @property
    def fix(self) -> str:
        """What an operator can do."""
        return (
            "Correct the clock if it is wrong. Otherwise wait, or run `objstore jobs trust-clock`."
        )


def doubt_s() -> float:
    """Seconds to add to any age at which something is deleted."""
    return float(statements.one("SELECT clock_doubt(clock_timestamp())"))


def now() -> datetime:
    """This host's time, less the jumps in doubt. SQL has `trusted_time`."""
    return clock.now() - timedelta(seconds=doubt_s())


def hold() -> ExpiryHold:
    """What is in doubt now, including a jump that no dispatcher has recorded yet."""
    state = next(iter(ClockState.objects.raw(_READING)), None)
    return _summary(_jumps_at(state, _database_time()) if state else [])


@transaction.atomic
def observe() -> ExpiryHold:
    """Record the database's time. Any number of hosts may do so."""
    statements.changed(_RESTORE)
    state, _ = ClockState.objects.select_for_update().get_or_create(id=1)
    moment = _database_time()
    if (back_s := (state.seen - moment).total_seconds()) > OBSERVE_EVERY_S:
        log.warning("The clock was set back", extra={"by": _duration(back_s)})
        enqueue(RESCHEDULE, "")
    jumps = _jumps_at(state, moment)
    ClockState.objects.update(seen=moment, jumps=jumps)
    statements.changed(_JOURNAL_READING)
    return _summary(jumps)


def record_sleep(until: datetime) -> bool:
    """Count the time since the last reading as observed. False if it exceeds the tolerance."""
    return bool(statements.changed(_SLEPT, until=until, most_s=clock_jumps.TOLERANCE_S))


@transaction.atomic
def trust() -> float:
    """Believe the clock as it is. Returns the seconds that were in doubt."""
    ended = observe()
    ClockState.objects.update(jumps=[])
    return ended.jump_s


class Watcher:
    """Observes the clock from the dispatcher's loop, and logs when a hold begins or ends."""

    def __init__(self) -> None:
        self._observed_at = float("-inf")
        self._jump_s = 0.0

    def keep(self) -> None:
        """Paced by the wall clock, so that a step in either direction is recorded at once."""
        timestamp = clock.timestamp()
        if 0 <= timestamp - self._observed_at < OBSERVE_EVERY_S:
            return
        found = observe()
        if found.jump_s > self._jump_s:
            log.warning("Expiry is held", extra={"why": f"{found.problem} {found.fix}"})
        elif self._jump_s and not found:
            log.info("Expiry follows the clock again")
        self._observed_at, self._jump_s = timestamp, found.jump_s


def _database_time() -> datetime:
    moment: datetime = statements.one("SELECT clock_timestamp()")
    return moment


def _jumps_at(state: ClockState, moment: datetime) -> list[Jump]:
    jumps, step_s = [Jump(*one) for one in state.jumps], (moment - state.seen).total_seconds()
    if step_s > clock_jumps.TOLERANCE_S:
        jumps.append(Jump(step_s, clock_jumps.wait_s(step_s)))
    elif step_s < 0:
        jumps = _undo(jumps, -step_s)
    else:
        # A longer interval was mostly downtime, which proves nothing.
        ran_s = min(step_s, 2 * OBSERVE_EVERY_S)
        jumps = [Jump(one.size_s, one.wait_s - ran_s) for one in jumps]
    return [one for one in jumps if one.wait_s > 0]


def _undo(jumps: list[Jump], back_s: float) -> list[Jump]:
    """A step back cancels the latest jumps first."""
    left = []
    for one in reversed(jumps):
        size_s, back_s = one.size_s - back_s, max(0.0, back_s - one.size_s)
        left.append(Jump(size_s, min(one.wait_s, clock_jumps.wait_s(size_s))))
    return left[::-1]


def _summary(jumps: list[Jump]) -> ExpiryHold:
    wait_s = max((one.wait_s for one in jumps), default=0)
    return ExpiryHold(sum(one.size_s for one in jumps), wait_s)


def _duration(seconds: float) -> str:
    for unit, unit_s in (("day", 86_400), ("hour", 3600)):
        if seconds >= 2 * unit_s:
            return counted(round(seconds / unit_s), unit)
    return counted(max(1, round(seconds / 60)), "minute")
