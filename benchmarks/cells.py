"""`python -m benchmarks.cells`: what forwarding, membership and a move cost.

Two joined cells and a store that has joined nothing run side by side, and take turns.
"""

import argparse
import asyncio
import os
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from benchmarks import processes
from benchmarks.client import Access, Connection, Expected, Signer, once
from benchmarks.own_store import own_store, wait_until_idle
from tests.support.local_store import LocalStore

BUCKET = "measured"
SMALL, LARGE = 4 << 10, 16 << 20
OBJECTS = {SMALL: 64, LARGE: 8}
LARGE_BODY = os.urandom(LARGE)


@contextmanager
def joined_pair() -> Iterator[tuple[LocalStore, LocalStore]]:
    """The cells east, which holds the directory, and west."""
    with own_store() as east, own_store({"OBJSTORE_S3_REGION": "eu-west-1"}) as west:
        east.manage("namespace", "init", "--name", "east")
        west.manage("namespace", "join", east.manage("namespace", "token"), "--name", "west")
        yield east, west


async def prepare(access: Access) -> None:
    await once(Signer(access), "PUT", f"/{BUCKET}")
    for size, count in OBJECTS.items():
        for number in range(count):
            await once(Signer(access), "PUT", f"/{BUCKET}/{size}-{number}", body=LARGE_BODY[:size])


async def load(access: Access, method: str, size: int, connections: int, requests: int) -> float:
    """Requests per second."""
    signer, body = Signer(access), [bytes(size)] if method == "PUT" else []
    options = {"sha256": "UNSIGNED-PAYLOAD", "length": size if body else None}
    heads = [
        signer.head(method, f"/{BUCKET}/{size}-{number}", **options)  # type: ignore[arg-type]
        for number in range(OBJECTS[size])
    ]

    async def client(first: int) -> None:
        connection = Connection(signer.host, signer.port)
        for number in range(first, requests, connections):
            expected = Expected([LARGE_BODY]) if size == LARGE else None
            answer = await connection.ask(heads[number % len(heads)], body, expected=expected)
            if answer.status != 200:
                raise SystemExit(f"A {method} failed with {answer.status}.")
        connection.close()

    began = time.perf_counter()
    await asyncio.gather(*map(client, range(connections)))
    return requests / (time.perf_counter() - began)


def show(title: str, ratios: Sequence[float]) -> None:
    margin = 2 * statistics.stdev(ratios) / len(ratios) ** 0.5
    print(
        f"{title}: median {statistics.median(ratios):.2f} ({min(ratios):.2f} to"
        f" {max(ratios):.2f}), mean {statistics.mean(ratios):.3f} +/- {margin:.3f}",
        flush=True,
    )


def measure_forwarding(home: LocalStore, other: LocalStore, rounds: int) -> None:
    for method, size, connections, requests in (
        ("GET", LARGE, 1, 16),
        ("GET", LARGE, 8, 32),
        ("GET", SMALL, 32, 3000),
        ("PUT", SMALL, 32, 1500),
    ):
        rates: dict[LocalStore, list[float]] = {home: [], other: []}
        for number in range(rounds):
            for store in (home, other)[:: 1 if number % 2 else -1]:
                rate = asyncio.run(load(store.access, method, size, connections, requests))
                rates[store].append(rate)
        title = f"Forwarded {method} of {size >> 10} KiB, {connections} connections"
        direct = f"{statistics.median(rates[home]):.0f}/s direct"
        show(f"{title}, {direct}", [b / a for a, b in zip(*rates.values(), strict=True)])


def measure_membership(alone: LocalStore, cell: LocalStore, rounds: int) -> None:
    """Only the gateway does more for each request. The upkeep is the same at any load."""
    idle = []
    for store in (alone, cell):
        before = processes.cpu_by_role(store.home)
        time.sleep(5)
        idle.append((processes.cpu_by_role(store.home) - before).total() / 5)
    print(f"An idle store takes {idle[0]:.2f} of a core, and an idle cell {idle[1]:.2f}")
    for method, requests in (("GET", 1000), ("PUT", 300)):
        costs: dict[LocalStore, list[float]] = {alone: [], cell: []}
        for number in range(rounds):
            for store in (alone, cell)[:: 1 if number % 2 else -1]:
                before = processes.cpu_by_role(store.home)
                asyncio.run(load(store.access, method, SMALL, 32, requests))
                costs[store].append((processes.cpu_by_role(store.home) - before)["gateway"])
        ratios = [b / a for a, b in zip(*costs.values(), strict=True)]
        show(f"Gateway CPU of a local 4 KiB {method} in a cell, against a store alone", ratios)


async def longest_refusal_s(access: Access, is_over: "asyncio.Future[None]") -> float:
    """The longest time between two acknowledged writes of a client that retries at once."""
    signer, longest, last = Signer(access), 0.0, time.perf_counter()
    while not is_over.done():
        answer = await once(signer, "PUT", f"/{BUCKET}/busy", body=b"x", ok=(200, 503))
        if answer.status == 200:
            longest, last = max(longest, time.perf_counter() - last), time.perf_counter()
        await asyncio.sleep(0.01)
    return longest


async def measure_moves(east: LocalStore, west: LocalStore, rounds: int) -> None:
    url, session = east.console()

    def move(cell: str) -> None:
        path = f"{url}/api/v1/buckets/{BUCKET}"
        session.post(f"{path}/move", json={"cell": cell}).raise_for_status()
        while True:
            found = session.get(f"{path}/placement").json()
            if (found.get("cell"), found.get("mirrors")) == (cell, []):
                time.sleep(5)  # for the former home to remove its copy
                return
            time.sleep(1)

    refusals = []
    for number in range(rounds):
        cell = ("west", "east")[number % 2]
        moving = asyncio.get_running_loop().run_in_executor(None, move, cell)
        writers = [longest_refusal_s(store.access, moving) for store in (east, west)]
        refusals.append(max(await asyncio.gather(*writers)))
        await moving
    show("Seconds for which a move refuses writes", refusals)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--local-only", action="store_true", help="Skip forwarding and moves.")
    parser.add_argument("--forwarding-only", action="store_true", help="Skip all but forwarding.")
    options = parser.parse_args()
    rounds = options.rounds
    with joined_pair() as (east, west):
        asyncio.run(prepare(east.access))
        if options.forwarding_only:
            wait_until_idle(east.home)
            measure_forwarding(east, west, rounds)
            return
        with own_store() as alone:
            asyncio.run(prepare(alone.access))
            for store in (east, alone):
                wait_until_idle(store.home)
            measure_membership(alone, east, 10 * rounds)
        if options.local_only:
            return
        wait_until_idle(east.home)
        measure_forwarding(east, west, rounds)
        asyncio.run(measure_moves(east, west, rounds))


if __name__ == "__main__":
    main()
