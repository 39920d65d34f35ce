"""Compression at rest: space beside MinIO and Garage, and speed against compression off."""

from __future__ import annotations

import argparse
import asyncio
import io
import itertools
import os
import random
import statistics
import subprocess
import sysconfig
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

from benchmarks.client import UNSIGNED, Access, Connection, Expected, Fault, Signer, once
from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.peers import PEERS, Server
from benchmarks.s3 import KIB, MIB, table_row
from tests.support.local_store import LocalStore, wait_for

_SETTINGS = {"OBJSTORE_CACHES_BODIES": "0", "OBJSTORE_JOBS_COMPACT_AFTER_S": "1"}
_ON = _SETTINGS | {"OBJSTORE_CODING_COMPRESSION": "on"}
_SMALL_OBJECTS = 1000
_SEAL = "SELECT segment_seal(id, epoch, NULL, NULL, NULL) FROM segment WHERE state = 'open'"
_UNSETTLED = """
SELECT 1 FROM segment WHERE state = 'sealed' OR state = 'stored' AND stored_size IS NULL
   AND NOT is_incompressible AND EXISTS (SELECT FROM compression WHERE enabled)
"""
_LAYOUTS = "SELECT replace(id::text, '-', '') || '.' || epoch FROM segment WHERE state = 'stored'"

Objects = Iterable[tuple[int, bytes]]


def _python() -> bytes:
    files = sorted(Path(sysconfig.get_path("stdlib")).rglob("*.py"))
    return b"".join(one.read_bytes() for one in files if "site-packages" not in one.parts)


def _packages() -> bytes:
    return subprocess.check_output(["apt-cache", "dumpavail"])[: 32 * MIB]


def _small(content: bytes, size: int) -> list[bytes]:
    """In random order, so that neighbours in a pack are not neighbours in the source."""
    pieces = list(iter(partial(io.BytesIO(content).read, size), b""))
    return random.Random(1).sample(pieces, min(len(pieces), _SMALL_OBJECTS))


def _send(access: Access, method: str, bucket: str, objects: Objects, connections: int = 32) -> int:
    """Returns the number of requests. The body of each GET is compared."""
    signer, left = Signer(access), iter(objects)

    async def client() -> int:
        connection, count = Connection(signer.host, signer.port), 0
        for number, body in left:
            path = f"/{bucket}/{number}.txt"  # MinIO compresses by extension
            if method == "PUT":
                head = signer.head(method, path, sha256=UNSIGNED, length=len(body))
                answer = await connection.ask(head, [body])
            else:
                answer = await connection.ask(signer.head(method, path), expected=Expected([body]))
            if answer.status != 200:
                raise Fault(f"{method} {path}: status {answer.status}")
            count += 1
        connection.close()
        return count

    async def run() -> int:
        if method == "PUT":
            await once(signer, "PUT", f"/{bucket}")
        return sum(await asyncio.gather(*(client() for _ in range(connections))))

    return asyncio.run(run())


def _start(stack: ExitStack, settings: dict[str, str]) -> LocalStore:
    store = stack.enter_context(own_store(settings))
    store.manage("jobs", "set", "compress", "--interval-s", "1")
    return store


def _settle(store: LocalStore) -> None:
    store.sql(_SEAL)
    wait_for(lambda: store.sql(_UNSETTLED) == [], "encoding and compression", within_s=600)


def _our_bytes(store: LocalStore) -> int:
    _settle(store)
    current = {name for (name,) in store.sql(_LAYOUTS) or ()}
    return _bytes(one for one in store.home.glob("drives/**/shards/*/*/*") if one.stem in current)


def _bytes(paths: Iterable[Path]) -> int:
    return sum(one.stat().st_size for one in paths if one.is_file())


def _start_minio(server: Server) -> None:
    server.environment["MINIO_COMPRESSION_ENABLE"] = "on"
    PEERS["minio"].start(server)


def _space(stack: ExitStack) -> None:
    """File lengths for each byte uploaded, at 6+3. Garage's one copy is multiplied by 1.5."""
    store = _start(stack, _ON)
    minio = stack.enter_context(replace(PEERS["minio"], start=_start_minio).serving())
    garage = stack.enter_context(PEERS["garage"].serving())
    subjects: list[tuple[Access, Callable[[], float]]] = [
        (store.access, partial(_our_bytes, store)),
        (minio.access, lambda: _bytes(minio.directory.glob("drive*/space-*/**/*"))),
        (garage.access, lambda: 1.5 * _bytes(garage.directory.glob("data/**/*"))),
    ]

    def logs() -> bytes:
        files = sorted(store.home.glob("**/*.log"))
        lines = (line for one in files for line in one.read_bytes().splitlines(keepends=True))
        return b"".join(line for line in lines if line.startswith(b"{"))

    sources = {
        "Python's library": _python,
        "Package lists": _packages,
        "Random bytes": lambda: os.urandom(16 * MIB),
        "JSON logs": logs,
    }
    titles = ["Data", "Objects", "objstore", "MinIO", "Garage", "objstore / MinIO"]
    print(table_row(titles), table_row(["---"] * len(titles)), sep="\n")
    buckets = (f"space-{number}" for number in itertools.count())
    for name, source in sources.items():
        content = source()
        for bodies in ([content], _small(content, 8 * KIB)):
            used = []
            for access, measure in subjects:
                before = measure()
                _send(access, "PUT", next(buckets), enumerate(bodies))
                used.append((measure() - before) / sum(map(len, bodies)))
            shape = f"{len(bodies):,} of {max(map(len, bodies)) // KIB:,} KiB"
            figures = (f"{one:.2f}" for one in (*used, used[0] / used[1]))
            print(table_row([name, shape, *figures]), flush=True)


def _repeated(bodies: Sequence[bytes], seconds: float, method: str) -> Iterator[tuple[int, bytes]]:
    deadline = time.monotonic() + seconds
    for number, body in enumerate(itertools.cycle(bodies)):
        if time.monotonic() > deadline:
            return
        yield (number if method == "PUT" else number % len(bodies)), body


def _speed(stack: ExitStack, rounds: int, seconds: float) -> None:
    """Two stores take turns, and their jobs run meanwhile."""
    stores, text = [_start(stack, _ON), _start(stack, _SETTINGS)], _python()
    loads = [
        ("GET", [text], 4),
        ("GET", _small(text, 4 * KIB), 32),
        ("PUT", _small(os.urandom(4 * MIB), 4 * KIB), 32),
        ("PUT", [os.urandom(16 * MIB)], 4),
    ]
    for number, (method, bodies, connections) in enumerate(loads):
        rates: dict[LocalStore, list[float]] = {store: [] for store in stores}
        for store in stores:
            _send(store.access, "PUT", f"speed-{number}", enumerate(bodies))
            _settle(store)
            wait_until_idle(store.home)
        for turn in range(rounds):
            bucket = f"speed-{number}-{turn}" if method == "PUT" else f"speed-{number}"
            for store in stores[:: 1 if turn % 2 else -1]:
                began, objects = time.monotonic(), _repeated(bodies, seconds, method)
                count = _send(store.access, method, bucket, objects, connections)
                rates[store].append(count / (time.monotonic() - began))
                _settle(store)
        on, off = rates.values()
        load = f"{method} {len(bodies[0]) // KIB:,} KiB"
        print(f"{load}: {ratio(on, off)} of {statistics.mean(off):,.0f} requests/s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.compression", description=__doc__)
    parser.add_argument("--only", choices=("space", "speed"))
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--seconds", type=float, default=3, help="of each turn")
    options = parser.parse_args()
    if options.only != "speed":
        with ExitStack() as stack:
            _space(stack)
    if options.only != "space":
        with ExitStack() as stack:
            _speed(stack, options.rounds, options.seconds)


if __name__ == "__main__":
    main()
