"""Measure the idle memory of a default store, and the database bytes that each object takes."""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path

import psutil
import psycopg

from benchmarks import processes
from benchmarks.client import UNSIGNED, Access, Connection, Fault, Signer, once
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.peers import PEERS
from benchmarks.s3 import MIB, table_row
from tests.support.accounts import patient_client
from tests.support.local_store import LocalStore

KEY_BYTES = 43
SAMPLES, SAMPLE_EVERY_S = 5, 2
# Bytes, objects and connections.
LOAD = ((4096, 3000, 16), (MIB, 200, 16), (32 * MIB, 24, 16))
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


def total_mib(home: Path) -> float:
    """The PSS of all the store's processes."""
    total = 0
    for pid in processes.of_home(home):
        with suppress(psutil.NoSuchProcess):
            total += psutil.Process(pid).memory_full_info().pss
    return total / MIB


def idle_report(home: Path, idle_s: float, peer: Path | None = None, watch_s: float = 60) -> str:
    """Memory, processes and CPU over `watch_s`, after `idle_s`. `peer` is MinIO's directory."""
    time.sleep(idle_s)
    homes = {"objstore": home} | ({"MinIO": peer} if peer else {})
    began = time.monotonic()
    cpu_s = {name: processes.cpu_by_role(path).total() for name, path in homes.items()}
    samples: dict[str, list[tuple[float, int]]] = {name: [] for name in homes}
    for _ in range(max(SAMPLES, int(watch_s / SAMPLE_EVERY_S))):
        time.sleep(SAMPLE_EVERY_S)
        for name, path in homes.items():
            samples[name].append((total_mib(path), len(processes.of_home(path))))
    lines = [memory_table(home), ""]
    for name, path in homes.items():
        share = (processes.cpu_by_role(path).total() - cpu_s[name]) / (time.monotonic() - began)
        sizes, counts = zip(*samples[name], strict=True)
        lines.append(
            f"{name}: {statistics.median(sizes):.0f} MiB ({min(sizes):.0f} to {max(sizes):.0f}),"
            f" {statistics.median(counts):.0f} processes, {share:.1%} of a core."
        )
    return "\n".join(lines)


def peak_under_load_mib(store: LocalStore) -> float:
    """The largest PSS while the objects of `LOAD` are written, read back and sealed."""
    s3, peak = patient_client(store), 0.0
    s3.create_bucket(Bucket="load")

    def transfer(body: bytes, number: int) -> None:
        where = {"Bucket": "load", "Key": f"{len(body)}/{number}"}
        s3.put_object(**where, Body=body)
        if s3.get_object(**where)["Body"].read() != body:
            raise Fault(f"GET {where['Key']}: wrong content")

    def load() -> None:
        for size, count, connections in LOAD:
            with ThreadPoolExecutor(connections) as clients:
                list(clients.map(partial(transfer, os.urandom(size)), range(count)))
        wait_until_idle(store.home)

    with ThreadPoolExecutor(1) as background:
        loading = background.submit(load)
        while not loading.done():
            peak = max(peak, total_mib(store.home))
            time.sleep(0.5)
        loading.result()
    return peak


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
    parser.add_argument("--objects", type=int, default=20_000, help="0 measures only memory")
    parser.add_argument("--idle-s", type=float, default=200, help="until workers have exited")
    parser.add_argument("--watch-s", type=float, default=60, help="how long to measure")
    parser.add_argument("--minio", action="store_true", help="also measure an idle MinIO")
    parser.add_argument("--small", action="store_true", help="one drive and a budget of 512 MiB")
    parser.add_argument("--load", action="store_true", help="also the peak during transfers")
    options = parser.parse_args()
    if min(options.objects, options.idle_s) < 0:
        parser.error("--objects and --idle-s must not be negative")
    settings = {"OBJSTORE_MEMORY_LIMIT": "512MiB"} if options.small else {}
    with own_store(settings, has_one_drive=options.small) as store:
        with PEERS["minio"].serving() if options.minio else nullcontext() as minio:
            peer = minio.directory if minio else None
            print(idle_report(store.home, options.idle_s, peer, options.watch_s), end="\n\n")
        if options.objects:
            print(database_table(store.access, store.database_url, options.objects))
        if options.load:
            print(f"Peak under load: {peak_under_load_mib(store):.0f} MiB")


if __name__ == "__main__":
    main()
