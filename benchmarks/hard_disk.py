"""Compare `server DIR` of objstore and MinIO on a model of a hard disk, with cold caches.

It needs root, /dev/fuse, loop devices and about 4 GiB of memory.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import shutil
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import astuple, dataclass
from itertools import count, islice
from pathlib import Path

from benchmarks import peers
from benchmarks.client import UNSIGNED, Access, Connection, Expected, Fault, Signer, once
from benchmarks.defaults import start_on_directory
from benchmarks.disk_model import ModelDisk
from benchmarks.figures import ratio
from benchmarks.s3 import human, table_row
from objstore_site.embedded import programs
from tests.support.repository import REPOSITORY

# By size: how many objects are stored for the reads with one connection, and with eight.
STORED = {16 << 10: (1000, 2000), 2 << 20: (80, 120), 64 << 20: (3, 8)}
PUT_SIZES = (16 << 10, 2 << 20, 16 << 20)
CONNECTIONS = (1, 8)
_SETTLE_S = 10


@dataclass(frozen=True)
class Result:
    """A rate, and what reached the disk for each request."""

    per_second: float
    seeks: float
    flushes: float
    moved_bytes: float


class Load:
    """Requests to the store on one disk. Each body begins with its object's number."""

    def __init__(self, access: Access, disk: ModelDisk, seconds: float) -> None:
        self.signer, self.disk, self.seconds = Signer(access), disk, seconds

    def measure(self, method: str, size: int, numbers: Iterator[int], connections: int) -> Result:
        """Until the time or the objects run out."""
        filler = random.Random(size).randbytes(max(0, size - 8))

        async def together() -> list[int]:
            clients = (self._client(method, filler, numbers) for _ in range(connections))
            return await asyncio.gather(*clients)

        before, began = self.disk.counts(), time.monotonic()
        done = sum(asyncio.run(together()))
        costs = ((new - old) / done for new, old in zip(self.disk.counts(), before, strict=True))
        return Result(done / (time.monotonic() - began), *costs)

    async def _client(self, method: str, filler: bytes, numbers: Iterator[int]) -> int:
        connection, size = Connection(self.signer.host, self.signer.port), len(filler) + 8
        until, done = time.monotonic() + self.seconds, 0
        for number in numbers:
            path, body = f"/cold/{size}/{number % 64}/{number}", [number.to_bytes(8), filler]
            if method == "PUT":
                head = self.signer.head(method, path, sha256=UNSIGNED, length=size)
                answer = await connection.ask(head, body)
            else:
                expected = Expected(body) if method == "GET" else None
                answer = await connection.ask(self.signer.head(method, path), expected=expected)
            if answer.status not in (200, 204):
                raise Fault(f"{method} {path} was answered with {answer.status}")
            done += 1
            if time.monotonic() >= until:
                break
        connection.close()
        return done


@contextmanager
def cold_store(prefix: Path, *program: str) -> Iterator[tuple[Access, ModelDisk]]:
    """A running store with the `STORED` objects, none of which is cached."""
    with ExitStack() as cleanup:
        owner = peers.Server(prefix, cleanup)
        disk = ModelDisk(owner.directory / "volume", cleanup)
        owner.directory.chmod(0o755)

        def start(until: ExitStack) -> None:
            server = peers.Server(prefix, until)
            server.directory, server.access, server.address = disk.path, owner.access, owner.address
            server.ports = owner.ports
            start_on_directory(server, *program)

        with disk.instant():
            with ExitStack() as first_run:
                start(first_run)
                load = Load(owner.access, disk, float("inf"))
                asyncio.run(once(load.signer, "PUT", "/cold"))
                for size, counts in STORED.items():
                    load.measure("PUT", size, iter(range(sum(counts))), 4)
            disk.drop_caches()
            start(cleanup)
            time.sleep(_SETTLE_S)
        yield owner.access, disk
        disk.mechanics.is_instant = True


def _measure(load: Load) -> dict[str, Result]:
    rows = {}
    for size, counts in STORED.items():
        unread = iter(random.Random(0).sample(range(sum(counts)), sum(counts)))
        for connections, most in zip(CONNECTIONS, counts, strict=True):
            result = load.measure("GET", size, islice(unread, most), connections)
            rows[f"Cold GET {human(size)} | {connections}"] = result
    unused = count(1_000_000)
    for size in PUT_SIZES:
        for connections in CONNECTIONS:
            result = load.measure("PUT", size, unused, connections)
            rows[f"PUT {human(size)} | {connections}"] = result
    small = min(STORED)
    rows["DELETE | 8"] = load.measure("DELETE", small, iter(range(sum(STORED[small]))), 8)
    return rows


def _table(ours: list[dict[str, Result]], minio: list[dict[str, Result]]) -> str:
    """Each store has a dictionary of rows for each round."""
    titles = ["Operation", "Connections", "Requests/s", "Seeks", "Flushes", "KiB"]
    titles += ["Ratio to MinIO", "MinIO's seeks", "MinIO's flushes"] if minio else []
    lines, ratios = [titles, ["---", *["---:"] * (len(titles) - 1)]], []
    for name in ours[0]:
        one = _mean([rows[name] for rows in ours])
        line = [name, *(f"{value:.1f}" for value in (one.per_second, one.seeks, one.flushes))]
        line.append(f"{one.moved_bytes / 1024:,.0f}")
        if minio:
            other = _mean([rows[name] for rows in minio])
            ratios.append(one.per_second / other.per_second)
            rates = ([rows[name].per_second for rows in store] for store in (ours, minio))
            line += [ratio(*rates), f"{other.seeks:.1f}", f"{other.flushes:.1f}"]
        lines.append(line)
    if ratios:
        mean = f"{statistics.geometric_mean(ratios):.2f}"
        lines.append(["Geometric mean", *[""] * 5, mean, "", ""])
    return "\n".join(map(table_row, lines))


def _mean(rounds: list[Result]) -> Result:
    return Result(*map(statistics.mean, zip(*map(astuple, rounds), strict=True)))


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.hard_disk", description=__doc__)
    parser.add_argument("--seconds", type=float, default=3, help="of each measurement, at most")
    parser.add_argument("--runs", type=int, default=5, help="rounds, each on new stores")
    parser.add_argument("--alone", action="store_true", help="without MinIO")
    options = parser.parse_args()
    if min(options.seconds, options.runs) <= 0:
        parser.error("--seconds and --runs must be above 0")
    print("## A model of a hard disk\n", flush=True)
    has_devices = all(os.access(one, os.W_OK) for one in ("/dev/fuse", "/dev/loop-control"))
    if os.geteuid() != 0 or not has_devices or not shutil.which("mkfs.ext4"):
        print("NOT MEASURED: the model needs root, /dev/fuse, loop devices and mkfs.ext4.")
        return 0
    package, has_minio = peers.PEERS["minio"].package, not options.alone
    if has_minio and (failure := programs.fetch(peers.INSTALLED / package, [package])):
        print(f"NOT MEASURED: MinIO: {failure}")
        has_minio = False
    ours, minio = [], []
    for _ in range(options.runs):
        with cold_store(Path(sys.prefix), sys.executable, str(REPOSITORY / "manage.py")) as store:
            ours.append(_measure(Load(*store, options.seconds)))
        if has_minio:
            with cold_store(peers.INSTALLED / package, "minio") as store:
                minio.append(_measure(Load(*store, options.seconds)))
    print(_table(ours, minio))
    return int(not options.alone and not minio)


if __name__ == "__main__":
    sys.exit(main())
