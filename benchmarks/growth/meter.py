"""What a piece of work costs in CPU time, database pages and memory."""

from __future__ import annotations

import resource
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

import psutil
import psycopg

from benchmarks import processes
from objstore_core.base.config import config

_SAMPLE_EVERY_S = 0.25
_STATEMENTS = """
SELECT shared_blks_hit + shared_blks_read + local_blks_hit + local_blks_read + temp_blks_read,
       total_exec_time / 1000, left(regexp_replace(query, '\\s+', ' ', 'g'), 120)
  FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%' ORDER BY 2 DESC
"""


@dataclass(frozen=True)
class Cost:
    """The cost of one run. Memory is the peak private memory of the largest process."""

    cpu_s: float
    pages: int
    python_bytes: int
    postgres_bytes: int
    # The pages, seconds and text of the slowest statements, summed over all runs.
    statements: list[tuple[int, float, str]]


def measure(work: Callable[[], object], runs: int) -> Cost:
    """The mean of `runs` runs in this process, with the store's other processes included."""
    done = threading.Event()
    with (
        psycopg.connect(config().database.url, dbname="postgres", autocommit=True) as database,
        ThreadPoolExecutor(1) as pool,
    ):
        database.execute("CREATE EXTENSION IF NOT EXISTS pg_stat_statements")
        database.execute("SELECT pg_stat_statements_reset()")
        postmaster = psutil.Process(processes.parent(database.info.backend_pid))
        peaks = pool.submit(_peak_memory, postmaster, done)
        try:
            others_s, own_s = processes.cpu_by_role(config().home).total(), _own_cpu_s()
            for _ in range(runs):
                work()
            cpu_s = _own_cpu_s() - own_s + processes.cpu_by_role(config().home).total() - others_s
        finally:
            done.set()
        statements = database.execute(_STATEMENTS).fetchall()
    pages = sum(row[0] for row in statements)
    return Cost(cpu_s / runs, pages // runs, *peaks.result(), statements[:12])


def _own_cpu_s() -> float:
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


def _peak_memory(postmaster: psutil.Process, done: threading.Event) -> tuple[int, int]:
    python = postgres = 0
    is_last = False
    while not is_last:
        is_last = done.wait(_SAMPLE_EVERY_S)
        python = max(python, _private_bytes(psutil.Process()))
        postgres = max(postgres, *map(_private_bytes, postmaster.children()))
    return python, postgres


def _private_bytes(process: psutil.Process) -> int:
    with suppress(psutil.NoSuchProcess):
        memory = process.memory_info()
        return int(memory.rss - memory.shared)
    return 0
