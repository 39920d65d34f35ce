"""`python -m benchmarks.rate_limit`: a tenant's p99 beside one that sends 20 times its limit.

Both send 4 KiB GETs on a fixed schedule, from separate processes. Turns with and without the
noisy tenant alternate.
"""

import argparse
import asyncio
import multiprocessing
import statistics
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace

from benchmarks.client import Access, Connection, Signer, once
from benchmarks.own_store import own_store, wait_until_idle
from tests.support.local_store import LocalStore

EXCESS = 20
QUIET_RATE = 100
CONNECTIONS = 32

# The status and the seconds of each request.
Results = list[tuple[int, float]]


async def prepare(access: Access, bucket: str) -> None:
    await once(Signer(access), "PUT", f"/{bucket}")
    await once(Signer(access), "PUT", f"/{bucket}/object", body=bytes(4096))


def load(access: Access, bucket: str, rate: int, seconds: float) -> Results:
    signer, results = Signer(access), []
    head = signer.head("GET", f"/{bucket}/object")

    async def client(first: int, start: float) -> None:
        connection = Connection(signer.host, signer.port)
        for number in range(first, int(rate * seconds), CONNECTIONS):
            await asyncio.sleep(start + number / rate - time.monotonic())
            sent = time.monotonic()
            answer = await connection.ask(head)
            if number >= CONNECTIONS:  # the first request also connects
                results.append((answer.status, time.monotonic() - sent))
        connection.close()

    async def run() -> None:
        start = time.monotonic()
        await asyncio.gather(*(client(first, start) for first in range(CONNECTIONS)))

    asyncio.run(run())
    return results


def p99_ms(results: Results) -> float:
    if failed := Counter(status for status, _ in results if status != 200):
        raise SystemExit(f"Requests of the quiet tenant failed: {failed}")
    return 1000 * statistics.quantiles([seconds for _, seconds in results], n=100)[98]


def measure(store: LocalStore, limit: int, rounds: int, seconds: float) -> None:
    made = store.manage_json("tenant", "create", "noisy")
    quiet = store.access
    noisy = replace(quiet, access_key=str(made["access_key"]), secret_key=str(made["secret_key"]))
    asyncio.run(prepare(quiet, "quiet"))
    asyncio.run(prepare(noisy, "noisy"))
    store.manage("tenant", "set", "noisy", "--rate-limit", str(limit))
    wait_until_idle(store.home)
    ratios = []
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        for _ in range(rounds):
            alone = p99_ms(load(quiet, "quiet", QUIET_RATE, seconds))
            started = time.monotonic()
            flood = pool.submit(load, noisy, "noisy", EXCESS * limit, seconds)
            beside = p99_ms(load(quiet, "quiet", QUIET_RATE, seconds))
            statuses = Counter(status for status, _ in flood.result())
            elapsed_s = time.monotonic() - started
            if statuses.total() / elapsed_s >= 0.9 * EXCESS * limit:
                ratios.append(beside / alone)
            print(
                f"p99 {alone:.1f} ms alone, {beside:.1f} ms beside"
                f" {statuses.total() / elapsed_s:.0f} requests/s,"
                f" of which {statuses[200] / elapsed_s:.0f} were served"
            )
    if not ratios:
        raise SystemExit("The noisy tenant never reached its rate. Lower --limit.")
    print(
        f"Ratio: {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        f" in the {len(ratios)} rounds in which the noisy tenant reached its rate"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--limit", type=int, default=25, help="Of the noisy tenant, per second.")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=5)
    options = parser.parse_args()
    with own_store() as store:
        measure(store, options.limit, options.rounds, options.seconds)


if __name__ == "__main__":
    main()
