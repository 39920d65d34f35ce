"""Minutes of small PUTs, of a mixed load, and of that load during a repair, beside MinIO.

Exits with 1 if a request to objstore failed.
"""

from __future__ import annotations

import argparse
import asyncio
import mmap
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psutil
import psycopg

from benchmarks.client import Access, Fault
from benchmarks.mix import METHODS, SIZES, Mix, Result
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.peers import PEERS
from benchmarks.s3 import table_row

GIB = 1 << 30
_ENCODES_WITHIN_S = 900
# A pack that is still open is not yet due for encoding.
_IS_ENCODED = """
    SELECT NOT EXISTS (SELECT FROM segment
        WHERE state = 'sealed' AND layout = 'replicated' AND storage_policy LIKE 'ec-%')
"""
_IS_REPAIRED = """
    SELECT NOT EXISTS (SELECT FROM segment
        WHERE state <> 'dead' AND drives @> ARRAY[(SELECT min(id) FROM drive)])
"""


@dataclass(frozen=True)
class Subject:
    """A running store."""

    name: str
    access: Access
    is_encoded: Callable[[], bool]
    lose_drive: Callable[[], object]
    is_repaired: Callable[[], bool]


@contextmanager
def _objstore() -> Iterator[Subject]:
    with own_store() as store, psycopg.connect(store.database_url, autocommit=True) as database:
        wait_until_idle(store.home)
        [(drive,)] = database.execute("SELECT path FROM drive ORDER BY id LIMIT 1")
        yield Subject(
            "objstore",
            store.access,
            lambda: database.execute(_IS_ENCODED).fetchone() == (True,),
            lambda: Path(drive).rename(store.home / "lost-drive"),
            lambda: database.execute(_IS_REPAIRED).fetchone() == (True,),
        )


@contextmanager
def _minio() -> Iterator[Subject]:
    with PEERS["minio"].serving() as server:
        drive, has_begun = server.directory / "drive1", False

        def replace_drive() -> None:
            """MinIO repairs only onto a replacement."""
            drive.rename(server.directory / "lost-drive")
            drive.mkdir(exist_ok=True)

        def is_repaired() -> bool:
            nonlocal has_begun
            try:
                tracker = (drive / ".minio.sys/buckets/.healing.bin").read_bytes()
            except FileNotFoundError:
                return has_begun
            has_begun = True
            return b"\xa8Finished\xc3" in tracker  # MessagePack for "Finished": true

        yield Subject("MinIO", server.access, lambda: True, replace_drive, is_repaired)


@contextmanager
def _memory_left(size_bytes: int) -> Iterator[None]:
    """Occupy the rest, so that the page cache cannot hold the data."""
    surplus = psutil.virtual_memory().available - size_bytes if size_bytes else 0
    with mmap.mmap(-1, max(surplus, 1), flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE):
        yield


async def _seconds_until(is_done: Callable[[], bool], limit_s: float) -> float | None:
    began = time.monotonic()
    while not await asyncio.to_thread(is_done):
        if time.monotonic() - began > limit_s:
            return None
        await asyncio.sleep(0.5)
    return time.monotonic() - began


async def _drain(subject: Subject) -> float:
    if (took_s := await _seconds_until(subject.is_encoded, _ENCODES_WITHIN_S)) is None:
        raise Fault("The encoding backlog does not drain.")
    return took_s


def _report(
    subject: Subject, load: str, result: Result, note: str = "", extra_s: float = 0
) -> None:
    rate = len(result.latencies_s) / (result.seconds + extra_s)
    figures = [rate, result.slowest_rate, *map(result.percentile_ms, (50, 99, 99.9))]
    note += f" ERRORS: {dict(result.errors)}" if result.errors else ""
    print(table_row([load, subject.name, *(f"{one:,.0f}" for one in figures), note]), flush=True)


async def _small_puts(subject: Subject, options: argparse.Namespace) -> list[Result]:
    load = Mix(subject.access, "small", options.conc, {4: 1})
    await load.fill(0)
    result = await load.run({"PUT": 1}, options.seconds)
    drain_s = await _drain(subject)
    _report(subject, "PUT 4 KiB", result, f"encoded {drain_s:.0f} s later", drain_s)
    return [result]


async def _mixed(subject: Subject, options: argparse.Namespace) -> list[Result]:
    load = Mix(subject.access, "mixed", options.conc, SIZES)
    await load.fill(int(options.data_gib * GIB))
    await _drain(subject)
    os.sync()
    healthy = await load.run(METHODS, options.healthy_s or options.seconds)
    _report(subject, "Mix", healthy, f"encoded {await _drain(subject):.0f} s later")
    subject.lose_drive()
    limit_s = options.seconds + options.repair_wait_s
    degraded, repair_s = await asyncio.gather(
        load.run(METHODS, options.seconds), _seconds_until(subject.is_repaired, limit_s)
    )
    note = (
        f"not repaired in {limit_s:.0f} s" if repair_s is None else f"repaired in {repair_s:.0f} s"
    )
    share = degraded.rate_until(repair_s or limit_s) / healthy.rate
    note += f", at {share:.2f} of the mix"
    if after := degraded.rate_after(repair_s or limit_s):
        note += f", then at {after / healthy.rate:.2f}"
    _report(subject, "Mix, a drive lost", degraded, note)
    return [healthy, degraded]


def main() -> int:
    """Each load gets a new store, and only one store runs at a time."""
    loads = {"puts": _small_puts, "mix": _mixed}
    parser = argparse.ArgumentParser(prog="python -m benchmarks.sustained", description=__doc__)
    parser.add_argument("--seconds", type=float, default=300, help="of each load")
    parser.add_argument("--healthy-s", type=float, help="of the mix before the loss, if different")
    parser.add_argument("--conc", type=int, default=32, help="connections")
    parser.add_argument("--data-gib", type=float, default=4, help="stored before the mix begins")
    parser.add_argument(
        "--memory-gib", type=float, default=3, help="for store and page cache; 0: all"
    )
    parser.add_argument("--repair-wait-s", type=float, default=120, help="after the load has ended")
    parser.add_argument("--only", choices=loads)
    parser.add_argument("--alone", action="store_true", help="without MinIO")
    options = parser.parse_args()
    if min(options.seconds, options.healthy_s or 1, options.conc, options.data_gib) <= 0:
        parser.error("--seconds, --healthy-s, --conc and --data-gib must be above 0")
    if options.memory_gib and options.memory_gib < 2:
        parser.error("--memory-gib must be 0 or at least 2")
    titles = ["Load", "Store", "Requests/s", "In the worst 5 s", "p50, ms", "p99", "p99.9", "Note"]
    print(table_row(titles), table_row(["---"] * len(titles)), sep="\n")
    ours: list[Result] = []
    with _memory_left(int(options.memory_gib * GIB)):
        for load in [loads[options.only]] if options.only else loads.values():
            for start in (_objstore,) if options.alone else (_objstore, _minio):
                os.sync()
                with start() as subject:
                    results = asyncio.run(load(subject, options))
                ours += results if start is _objstore else []
    return int(any(result.errors for result in ours))


if __name__ == "__main__":
    sys.exit(main())
