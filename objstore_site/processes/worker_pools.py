"""The two pools of job workers, and running both under one `objstore serve worker`.

The `storage` pool has a few processes for the store's own work. The `external` pool has one process
with many threads for jobs that may wait for a tier, remote, event target or KMS.
"""

from __future__ import annotations

import os
import signal
import subprocess
from types import FrameType

from objstore_core.base.config import Jobs
from objstore_core.base.isolation import python_command
from objstore_core.jobs.catalogue import FAMILIES
from objstore_site.processes.connections import JOURNAL_WORKERS
from objstore_site.system import privileges

STORAGE, EXTERNAL = "storage", "external"
POOLS = (STORAGE, EXTERNAL)


def queues(pool: str) -> list[str]:
    """The Celery queues that this pool consumes. Each queue belongs to exactly one pool."""
    is_external = pool == EXTERNAL
    return sorted({family.queue for family in FAMILIES.values() if family.external == is_external})


def limits(settings: Jobs) -> dict[str, int]:
    """How many jobs of each pool, and of the journal, may run at once."""
    return {
        STORAGE: settings.workers,
        EXTERNAL: settings.external_threads,
        "journal": JOURNAL_WORKERS,
    }


def celery_options(pool: str, settings: Jobs, concurrency: int | None) -> list[str]:
    """The arguments of `celery worker` for this pool."""
    sizing = prefork_options(concurrency or settings.workers)
    if pool == EXTERNAL:
        threads = concurrency or settings.external_threads
        sizing = ["--pool", "threads", "--concurrency", str(threads)]
    return [*sizing, "--queues", ",".join(queues(pool)), "--hostname", f"{pool}@%h"]


def prefork_options(most: int) -> list[str]:
    """The arguments for a pool that has no process while it is idle, and `most` under load."""
    return ["--pool", "prefork", "--concurrency", str(most), "--autoscale", f"{most},0"]


def run_both(concurrency: int | None) -> int:
    """Run each pool as a child until one ends, then stop the other. Returns the first exit code.

    `concurrency` is the size of the storage pool. Settings reach the children by the environment.
    """
    sizes = {STORAGE: ["--concurrency", str(concurrency)] if concurrency else [], EXTERNAL: []}
    command = [*python_command("objstore_site.serve"), "worker"]
    children: list[subprocess.Popen[bytes]] = []
    is_stopping = False

    def stop(signum: int = 0, frame: FrameType | None = None) -> None:
        nonlocal is_stopping
        is_stopping = True
        for child in children:
            child.terminate()

    # Before the children exist, so that an early signal does not end this process without them.
    for one in (signal.SIGINT, signal.SIGTERM):
        signal.signal(one, stop)
    children += [
        subprocess.Popen(
            [*command, "--pool", pool, *sizes[pool]],
            # Its own group, so that Ctrl-C reaches it once: Celery abandons its jobs at the second.
            process_group=0,
            preexec_fn=privileges.dying_with(os.getpid(), signal.SIGTERM),
        )
        for pool in POOLS
    ]
    if is_stopping:
        stop()
    ended = None
    while ended is None:
        # Another child, the metrics port, may end first.
        pid, status = os.wait()
        ended = next((child for child in children if child.pid == pid), None)
    code = os.waitstatus_to_exitcode(status)
    if is_stopping and code == -signal.SIGTERM:
        code = 0  # the pool was still starting, and had no handler yet
    children.remove(ended)
    stop()
    for child in children:
        child.wait()
    return code if code >= 0 else 128 - code
