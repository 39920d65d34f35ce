"""`python -m benchmarks.read_tracking`: what tracking reads costs a GET of INTELLIGENT_TIERING.

One store alternates between turns with and without a mapped level. The cost is the CPU time of
gateways, nodes and PostgreSQL for each request, which other load disturbs less than a rate.
"""

import argparse
import asyncio
import os
import statistics
import time
from importlib import import_module
from types import SimpleNamespace
from typing import Any

import django

from benchmarks import processes
from benchmarks.client import Access, Connection, Signer, once
from benchmarks.own_store import own_store, wait_until_idle
from tests.support.local_store import LocalStore

BUCKET = "tracked"
OBJECTS = 64
CONNECTIONS = 16
ROLES = ("gateway", "node", "postgres")
SIZES = (4 << 10, 128 << 10)


async def prepare(access: Access) -> None:
    await once(Signer(access), "PUT", f"/{BUCKET}")
    headers = [("x-amz-storage-class", "INTELLIGENT_TIERING")]
    for size in SIZES:
        for number in range(OBJECTS):
            path = f"/{BUCKET}/{size}-{number}"
            await once(Signer(access), "PUT", path, body=bytes(size), headers=headers)


async def load(access: Access, size: int, requests: int) -> None:
    signer = Signer(access)
    heads = [signer.head("GET", f"/{BUCKET}/{size}-{number}") for number in range(OBJECTS)]

    async def client(first: int) -> None:
        connection = Connection(signer.host, signer.port)
        for number in range(first, requests, CONNECTIONS):
            if (status := (await connection.ask(heads[number % OBJECTS])).status) != 200:
                raise SystemExit(f"A GET failed with {status}.")
        connection.close()

    await asyncio.gather(*map(client, range(CONNECTIONS)))


def cpu_s(store: LocalStore) -> float:
    used = processes.cpu_by_role(store.home)
    return sum(used[role] for role in ROLES)


def cpu_us_per_get(store: LocalStore, size: int, requests: int) -> float:
    asyncio.run(load(store.access, size, OBJECTS))
    before = cpu_s(store)
    asyncio.run(load(store.access, size, requests))
    return 1e6 * (cpu_s(store) - before) / requests


async def hook_us(calls: int = 200_000) -> float:
    """The CPU time of all that tracking adds to a 4 KiB GET, alone and so without the noise."""
    django.setup()
    read: Any = import_module("objects.services.versions.read")
    version = SimpleNamespace(storage_class="INTELLIGENT_TIERING", size=SIZES[0])
    found = SimpleNamespace(version=version)
    readable = read.Readable(None, "key", (found, None, version), None, None)
    store = SimpleNamespace(reads=import_module("objects.read_tracker").ReadTracker(None))
    began = time.process_time()
    for _ in range(calls):
        await readable.count_read(store)
    return 1e6 * (time.process_time() - began) / calls


def measure(store: LocalStore, rounds: int, requests: int) -> None:
    asyncio.run(prepare(store.access))
    # Mapping a level would start a scan in each turn, which otherwise runs once a day.
    store.manage("jobs", "pause", "--family", "access_scan")
    wait_until_idle(store.home)
    url, session = store.console()
    costs: dict[tuple[int, bool], list[float]] = {}
    is_tracking = False
    for number in range(rounds):
        # Off, on, then on, off: a drift of the machine cancels out.
        for is_wanted in (bool(number % 2), not number % 2):
            if is_wanted != is_tracking:
                method, level = "PATCH" if is_wanted else "DELETE", "tiering/levels/frequent"
                session.request(method, f"{url}/api/v1/{level}", json={}).raise_for_status()
                is_tracking = is_wanted
            for size in SIZES:
                count = requests if size == SIZES[0] else requests // 2
                costs.setdefault((size, is_wanted), []).append(cpu_us_per_get(store, size, count))
    for size in SIZES:
        off, on = costs[size, False], costs[size, True]
        base = statistics.mean(off)
        extra = [100 * (one - other) / base for one, other in zip(on, off, strict=True)]
        margin = 2 * statistics.stdev(extra) / rounds**0.5
        print(
            f"{size >> 10} KiB: {base:.0f} us off, {statistics.mean(on):.0f} us on;"
            f" {statistics.mean(extra):+.1f} % with a 95 % margin of {margin:.1f} points"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--requests", type=int, default=1000, help="Of 4 KiB, in each turn.")
    options = parser.parse_args()
    with own_store() as store:
        measure(store, options.rounds, options.requests)
        os.environ |= {"OBJSTORE_HOME": str(store.home), "DATABASE_URL": store.database_url}
        os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
        print(f"The tracking code alone: {asyncio.run(hook_us()):.2f} us for a 4 KiB GET")


if __name__ == "__main__":
    main()
