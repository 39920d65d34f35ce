"""Asks this host's runner to start the workers that published jobs need."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from socket import MSG_DONTWAIT

from objstore_core.base import activation
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES, JOURNAL

_WAITING = """
SELECT DISTINCT family FROM job
WHERE state = 'ready' AND sent_at < statement_timestamp() - interval '0.5 s'
  AND run_at <= statement_timestamp()
  AND NOT EXISTS (SELECT FROM paused_job_types() p WHERE p.name = job.family)
"""


def wake(families: Iterable[str]) -> None:
    """Does nothing unless the runner starts workers on demand."""
    pools = {pool_of(name) for name in families if name in FAMILIES}
    for pool, channel in zip(activation.WORKER_POOLS, activation.sockets, strict=False):
        if pool in pools:
            with suppress(OSError):  # the socket fills up while the worker runs
                channel.send(b"!", MSG_DONTWAIT)


def wake_for_waiting() -> None:
    """For jobs that another host published, or that came while their worker was exiting."""
    if activation.sockets:
        wake(name for (name,) in statements.rows(_WAITING))


def pool_of(name: str) -> str:
    """The worker pool that runs this job type."""
    if name == JOURNAL.name:
        return "journal"
    return "external" if FAMILIES[name].external else "storage"
