"""`python -m benchmarks.hashing`: the digests of many signed bodies, MD5 by itself and together.

32 bodies at once, as a gateway worker gets them, in pieces of 256 KiB. Shown are seconds of CPU per
GB (MD5, SHA-256 and CRC-64 of each byte) and GB per second; medians of `--runs`, taken by turns.
"""

from __future__ import annotations

import argparse
import asyncio
import hashlib
import os
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import uvloop

from objects.ingest.digests import Hashing
from objects.ingest.hashed_together import Together
from objects.values.draft import Draft
from objstore_core.base.hashing.md5 import Md5, native_kernel
from objstore_core.base.io.malloc import keep_freed_buffers

BODIES = 32
PIECE = 256 << 10
TOTAL = 1 << 30
# A gateway worker's threads and switch interval.
THREADS = 4
SWITCH_S = 0.0005


class Apart(Together):
    """Every body is hashed by itself."""

    __slots__ = ()

    def md5(self, *, wants_sha256: bool = False) -> Md5 | None:
        return None


async def hash_all(together: Together, threads: ThreadPoolExecutor, size: int) -> None:
    """`TOTAL` bytes in bodies of `size`."""
    piece = os.urandom(PIECE)
    draft = Draft(sha256=hashlib.sha256(piece * (size // PIECE)).hexdigest())

    async def client() -> None:
        for _ in range(TOTAL // size // BODIES):
            with Hashing(draft, threads, together, size) as hashing:
                for _ in range(size // PIECE):
                    await hashing.feed(piece)
                    await asyncio.sleep(0)
                await hashing.verify(draft, {})

    await asyncio.gather(*(client() for _ in range(BODIES)))


async def measure(runs: int, size: int) -> None:
    with ThreadPoolExecutor(THREADS) as threads:
        ways = {"by itself": Apart(threads), "together": Together(threads, native_kernel())}
        await hash_all(ways["together"], threads, size)  # its code is made meanwhile
        found: dict[str, list[tuple[float, float]]] = {way: [] for way in ways}
        for _ in range(runs):
            for way, together in ways.items():
                cpu, wall = time.process_time(), time.perf_counter()
                await hash_all(together, threads, size)
                cpu, wall = time.process_time() - cpu, time.perf_counter() - wall
                found[way].append((cpu * 1e9 / TOTAL, TOTAL / 1e9 / wall))
    for way, pairs in found.items():
        cpu, rate = (statistics.median(column) for column in zip(*pairs, strict=True))
        print(f"{size >> 20:3} MiB  {way:10} {cpu:8.2f} s/GB {rate:8.2f} GB/s")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.hashing", description=__doc__)
    parser.add_argument("--runs", type=int, default=5)
    runs = parser.parse_args().runs
    keep_freed_buffers()
    sys.setswitchinterval(SWITCH_S)
    for size in (1 << 20, 16 << 20):
        uvloop.run(measure(runs, size))


if __name__ == "__main__":
    main()
