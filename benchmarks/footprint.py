"""Measure the idle memory of a default store, and the database bytes that each object takes."""

from __future__ import annotations

import argparse
import asyncio
import sys
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

import psutil
import psycopg

from benchmarks import processes
from benchmarks.client import UNSIGNED, Access, Connection, Fault, Signer, once
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import MIB, table_row

KEY_BYTES = 43
_SIZES = """
    SELECT coalesce(pg_partition_root(oid), oid)::regclass::text,
           sum(pg_total_relation_size(oid))::bigint
      FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace GROUP BY 1
"""


def memory_table(home: Path) -> str:
    """Proportional set size (PSS), which counts a shared page once, by role."""
    counts: Counter[str] = Counter()
    sizes: Counter[str] = Counter()
    for pid, role in processes.of_home(home).items():
        with suppress(psutil.NoSuchProcess):
            sizes[role] += psutil.Process(pid).memory_full_info().pss
            counts[role] += 1
    rows = [[role, str(counts[role]), f"{size / MIB:.0f}"] for role, size in sizes.most_common()]
    total = ["all", str(counts.total()), f"{sizes.total() / MIB:.0f}"]
    return "\n".join(map(table_row, [["Role", "Processes", "PSS, MiB"], ["---"] * 3, *rows, total]))


def _table_sizes(database_url: str) -> Counter[str]:
    with psycopg.connect(database_url) as connection:
        return Counter(dict(connection.execute(_SIZES).fetchall()))


async def _put(access: Access, count: int) -> None:
    signer, numbers = Signer(access), iter(range(count))
    await once(signer, "PUT", "/footprint")

    async def client() -> None:
        connection = Connection(signer.host, signer.port)
        for number in numbers:
            path = f"/footprint/{number:0{KEY_BYTES}d}"
            answer = await connection.ask(
                signer.head("PUT", path, sha256=UNSIGNED, length=1) + b"x"
            )
            if answer.status != 200:
                raise Fault(f"PUT {path}: status {answer.status}")
        connection.close()

    await asyncio.gather(*(client() for _ in range(32)))


def database_table(access: Access, database_url: str, count: int) -> str:
    """Growth of each table with its indexes, per PUT."""
    before = _table_sizes(database_url)
    asyncio.run(_put(access, count))
    grown = _table_sizes(database_url) - before
    rows = [[name, f"{size / count:.0f}"] for name, size in grown.most_common() if size > 5 * count]
    total = ["all", f"{grown.total() / count:.0f}"]
    return "\n".join(map(table_row, [["Table", "Bytes per object"], ["---"] * 2, *rows, total]))


def main() -> None:
    """Start a store and print both tables."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.footprint", description=__doc__)
    parser.add_argument("--objects", type=int, default=100_000, help="0 measures only memory")
    parser.add_argument("--idle-s", type=float, default=70, help="long enough for periodic jobs")
    options = parser.parse_args()
    if min(options.objects, options.idle_s) < 0:
        parser.error("--objects and --idle-s must not be negative")
    with own_store() as store:
        store.wait_for_console()
        time.sleep(options.idle_s)
        wait_until_idle(store.home)
        sys.stdout.write(memory_table(store.home) + "\n\n")
        if options.objects:
            print(database_table(store.access, store.database_url, options.objects))


if __name__ == "__main__":
    main()
