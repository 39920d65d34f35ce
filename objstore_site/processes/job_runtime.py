"""Chooses how a host runs its jobs. The runner chooses once, and its children inherit that."""

from __future__ import annotations

from enum import StrEnum

from objstore_core.base.config import Config, environment
from objstore_core.base.settings.scaling import TINY_BYTES
from objstore_site.home import membership
from storage_nodes.node import one_drive

VARIABLE = "STORE_JOB_RUNTIME"


class JobRuntime(StrEnum):
    """Celery's worker pools, or the threads of one worker."""

    CELERY = "celery"
    THREADS = "threads"


def choose(config: Config) -> JobRuntime:
    """For the runner's own configuration, in which embedded servers have no URL."""
    is_alone = not (config.database.url or config.redis.url or membership.read(config.home))
    is_small = config.memory.limit < TINY_BYTES or one_drive.is_marked(config.home)
    uses_threads = is_alone and is_small and config.cluster.idle_s
    return JobRuntime.THREADS if uses_threads else JobRuntime.CELERY


def inherited() -> JobRuntime:
    """What this process's runner chose. Without a runner, it is Celery."""
    return JobRuntime(environment().get(VARIABLE, JobRuntime.CELERY))
