"""Limiting how many of a worker's threads the links of one slow or silent remote can hold.

Each link has a job of its own, so a remote that many buckets replicate to could take every thread
from the other destinations. The state belongs to the process, as the threads do.
"""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.jobs.step import NotYet
from objstore_features.replication.errors import Unavailable

# A run that takes longer has outlasted its time slice because it was waiting for the remote.
SLOW_S = 25.0
WAIT_S = 10.0


@dataclass
class _Usage:
    """What the jobs of one remote are doing. The dictionaries map a job to a monotonic time."""

    started: dict[str, float] = field(default_factory=dict)
    recently_ended: dict[str, float] = field(default_factory=dict)
    was_last_run_slow: bool = False
    has_waiters_until: float = 0.0

    def admits(self, job: str, now: float) -> bool:
        self.recently_ended = {j: at for j, at in self.recently_ended.items() if now - at < WAIT_S}
        if not (self.was_last_run_slow or any(now - at > SLOW_S for at in self.started.values())):
            return True
        if len(self.started) >= max(1, config().jobs.external_threads // 4):
            self.has_waiters_until = now + WAIT_S
            return False
        # A job that has just had its turn leaves the thread to those that are waiting.
        return job not in self.recently_ended or now > self.has_waiters_until


_lock = threading.Lock()
_usage: defaultdict[UUID, _Usage] = defaultdict(_Usage)


@contextmanager
def admitted(remote_id: UUID | None, job: str) -> Iterator[None]:
    """Run a job that calls the remote. `NotYet` if that is slow and has its share of threads."""
    if remote_id is None:
        yield
        return
    with _lock:
        usage, began = _usage[remote_id], clock.monotonic()
        if not usage.admits(job, began):
            raise NotYet("waiting for other buckets of a slow remote", after_s=WAIT_S)
        usage.started[job] = began
    is_down = False
    try:
        yield
    except Unavailable:
        is_down = True
        raise
    finally:
        with _lock:
            usage.started.pop(job, None)
            usage.recently_ended[job] = ended = clock.monotonic()
            usage.was_last_run_slow = is_down or ended - began > SLOW_S
