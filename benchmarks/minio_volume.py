"""Measure the switch to MinIO's volume, and compare reads of its files with MinIO's own.

MinIO writes the objects and keeps serving them, while objstore starts on a copy of its drives.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path

from benchmarks import peers, processes
from benchmarks.client import Access, Connection, Expected, Signer, once
from benchmarks.defaults import start_on_directory
from benchmarks.figures import ratio
from benchmarks.own_store import wait_until_idle
from benchmarks.s3 import Bodies, human, table_row
from tests.support.repository import REPOSITORY


async def _rate(
    access: Access, method: str, bodies: Bodies, numbers: range, connections: int
) -> float:
    signer, left, began = Signer(access), iter(numbers), time.perf_counter()

    async def client() -> None:
        connection = Connection(signer.host, signer.port)
        for number in left:
            path, pieces = f"/old/{bodies.size}/{number // 1000}/{number}", bodies.pieces(number)
            if method == "PUT":
                head = signer.head(method, path, sha256=bodies.sha256(number), length=bodies.size)
                answer = await connection.ask(head, pieces)
            else:
                answer = await connection.ask(signer.head(method, path), expected=Expected(pieces))
            assert answer.status == 200, answer.status
        connection.close()

    await asyncio.gather(*(client() for _ in range(connections)))
    return len(numbers) / (time.perf_counter() - began)


def _switch(ours: peers.Server, home: Path, drives: int, count: int) -> None:
    began, peak = time.perf_counter(), 0
    with ThreadPoolExecutor(1) as pool:
        program = sys.executable, str(REPOSITORY / "manage.py")
        starting = pool.submit(start_on_directory, ours, *program, drives=drives)
        while not starting.done():
            with suppress(OSError):
                peak = max([peak, *map(processes.resident_bytes, processes.of_home(home))])
            time.sleep(0.5)
        starting.result()
    took_s = time.perf_counter() - began
    print(f"The start took {took_s:.0f} s for {count:,} objects: {count / took_s:,.0f} a second.")
    print(f"Its largest process had {peak >> 20} MiB.\n", flush=True)


def _compare(stores: list[Access], counts: dict[Bodies, int], rounds: int) -> None:
    """Each small object is read once, so that no store has it in a cache of its own."""
    print(table_row(["GET", "Connections", "Ratio to MinIO"]), table_row(["---"] * 3), sep="\n")
    for (bodies, count), (half, connections) in product(counts.items(), enumerate((1, 8))):
        rates: tuple[list[float], list[float]] = [], []
        for turn in range(rounds):
            numbers = range(count)[2 * turn + half :: 2 * rounds] if count > 1000 else range(count)
            for side in (turn % 2, 1 - turn % 2):
                reading = _rate(stores[side], "GET", bodies, numbers, connections)
                rates[side].append(asyncio.run(reading))
        print(table_row([human(bodies.size), str(connections), ratio(*rates)]), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.minio_volume", description=__doc__)
    parser.add_argument("--drives", type=int, default=1)
    parser.add_argument("--objects", type=int, default=40_000, help="of 4 KiB")
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    sizes = {4 << 10: options.objects, 1 << 20: 400, 16 << 20: 32}
    counts = {Bodies(size, signed=False): count for size, count in sizes.items()}
    start = partial(start_on_directory, drives=options.drives)
    peer = replace(peers.PEERS["minio"], start=lambda server: start(server, "minio"))
    peers.START_TIMEOUT_S += options.objects // 100
    with ExitStack() as cleanup:
        minio = cleanup.enter_context(peer.serving())
        asyncio.run(once(Signer(minio.access), "PUT", "/old"))
        for bodies, count in counts.items():
            asyncio.run(_rate(minio.access, "PUT", bodies, range(count), 16))
        ours = peers.Server(Path(sys.prefix), cleanup)
        data, ignored = ours.directory / "data", shutil.ignore_patterns("tmp")
        shutil.copytree(minio.directory / "data", data, copy_function=os.link, ignore=ignored)
        os.sync()
        home = data / (".objstore" if options.drives == 1 else "disk1/.objstore/objstore-home")
        _switch(ours, home, options.drives, sum(sizes.values()))
        wait_until_idle(home)
        _compare([ours.access, minio.access], counts, options.runs)


if __name__ == "__main__":
    main()
