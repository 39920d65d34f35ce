"""`python -m benchmarks.by_turns --homes BEFORE AFTER`: what a change costs or saves, on a machine
whose speed changes by the minute.

Two stores run side by side and are asked in short turns, in changing order. Each turn of one is
compared with the turn of the other beside it; the ratio of the means is shown, with the range of
the turns. Below 1 the second store does with less.
"""

from __future__ import annotations

import argparse
import asyncio
import math
import operator
import os
import statistics
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks import processes
from benchmarks.client import Access, Connection, Signer, once
from benchmarks.figures import ratio
from benchmarks.s3 import Bodies, parse_size, table_row

KEYS = 2000  # fewer of larger bodies
MOST_BYTES = 1 << 29  # of all keys' bodies, and of what one turn writes
CONNECTIONS = 32
TOGETHER = 64 << 10  # bodies up to this size are sent in one packet with their heads


@dataclass(frozen=True)
class Turn:
    """What one store did in one turn, per operation in microseconds."""

    per_second: float
    store_cpu: float
    gateway_cpu: float
    client_cpu: float


class Asked:
    """One of the two stores."""

    def __init__(self, home: Path, size: int) -> None:
        self._home = home
        self._size = size
        self._keys = max(CONNECTIONS, min(KEYS, MOST_BYTES // size))
        self._signer = Signer(Access.of_home(home))
        self._bucket = f"by-turns-{os.getpid()}"
        self._paths = [f"/{self._bucket}/{number:06d}" for number in range(self._keys)]
        self._bodies = Bodies(size, signed=True)

    async def prepare(self) -> None:
        """The objects that are read."""
        await once(self._signer, "PUT", f"/{self._bucket}")
        await self.turn("PUT", seconds=3600.0, most=self._keys)

    async def turn(
        self, method: str, seconds: float, most: int = sys.maxsize, connections: int = CONNECTIONS
    ) -> Turn:
        """Ask for as long, or as often; every answer must be 200."""
        asks = [self._ask(method, number) for number in range(self._keys)]
        if method == "PUT":
            most = min(most, max(self._keys, MOST_BYTES // self._size))
        numbers = iter(range(most))
        done = 0
        cpu, own, began = processes.cpu_by_role(self._home), time.process_time(), time.monotonic()

        async def client() -> None:
            nonlocal done
            connection = Connection(self._signer.host, self._signer.port)
            while (
                time.monotonic() - began < seconds and (number := next(numbers, None)) is not None
            ):
                head, body = asks[number % self._keys]
                answer = await connection.ask(head, body, is_head=method == "HEAD")
                assert answer.status == 200, answer.status
                done += 1
            connection.close()

        await asyncio.gather(*(client() for _ in range(connections)))
        took, own = time.monotonic() - began, time.process_time() - own
        used = processes.cpu_by_role(self._home)
        used.subtract(cpu)
        microseconds = 1e6 / done
        return Turn(
            per_second=done / took,
            store_cpu=sum(used.values()) * microseconds,
            gateway_cpu=used["gateway"] * microseconds,
            client_cpu=own * microseconds,
        )

    def _ask(self, method: str, number: int) -> tuple[bytes, Sequence[bytes]]:
        path = self._paths[number]
        if method != "PUT":
            return self._signer.head(method, path), ()
        sha256, pieces = self._bodies.sha256(number), self._bodies.pieces(number)
        head = self._signer.head(method, path, sha256=sha256, length=self._size)
        if self._size > TOGETHER:
            return head, pieces
        return head + b"".join(pieces), ()


async def compare(
    homes: Sequence[Path],
    turns: int,
    seconds: float,
    size: int,
    methods: Sequence[str],
    *,
    connections: int = CONNECTIONS,
) -> None:
    """Print one row for each method and figure."""
    stores = [Asked(home, size) for home in homes]
    for store in stores:
        await store.prepare()
    print(table_row(["", "first", "second", "ratio", "standard error"]))
    print(table_row(["---"] * 5))
    for method in methods:
        pairs: list[tuple[Turn, Turn]] = []
        for number in range(turns):
            taken = {}
            for store in stores if number % 2 else stores[::-1]:
                taken[store] = await store.turn(method, seconds, connections=connections)
            pairs.append((taken[stores[0]], taken[stores[1]]))
        for name in ("per_second", "store_cpu", "gateway_cpu", "client_cpu"):
            first, second = ([getattr(pair[side], name) for pair in pairs] for side in (0, 1))
            means = [f"{statistics.mean(column):,.0f}" for column in (first, second)]
            spread = statistics.pstdev(map(operator.sub, second, first))
            error = spread / math.sqrt(turns) / (statistics.mean(first) or math.nan)
            print(table_row([f"{method} {name}", *means, ratio(second, first), f"{error:.2f}"]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--homes", nargs=2, type=Path, required=True)
    parser.add_argument("--turns", type=int, default=24)
    parser.add_argument("--seconds", type=float, default=0.6, help="how long a turn takes")
    parser.add_argument("--size", default="4k", help="of a body, such as 16m")
    parser.add_argument("--methods", default="PUT,GET,HEAD")
    parser.add_argument("--conc", type=int, default=CONNECTIONS, help="connections")
    asked = parser.parse_args()
    size, methods = parse_size(asked.size), asked.methods.split(",")
    asyncio.run(
        compare(asked.homes, asked.turns, asked.seconds, size, methods, connections=asked.conc)
    )


if __name__ == "__main__":
    main()
