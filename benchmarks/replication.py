"""`python -m benchmarks.replication`: how fast a backlog drains, and the lag under light load."""

import argparse
import asyncio
import statistics
import time

import psycopg

from benchmarks import processes
from benchmarks.client import Connection, Signer
from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import Bodies
from tests.support.local_store import wait_for
from tests.support.regions import Region, create_versioned

CASES = {"4KiB": (4096, 8000), "16MiB": (16 << 20, 32), "256MiB": (256 << 20, 2)}
CONNECTIONS = 32
PACED_S = 10
ARRIVALS = """
    SELECT key, extract(epoch FROM at)::float FROM change WHERE kind = 'put' AND key LIKE %s
"""


async def put(region: Region, prefix: str, size: int, count: int, rate: float = 1e9) -> float:
    """Objects per second."""
    signer, bodies = Signer(region.store.access), Bodies(size, signed=True)
    digest, pieces = bodies.sha256(0), bodies.pieces(0)
    numbers, began = iter(range(count)), time.monotonic()

    async def client() -> None:
        connection = Connection(signer.host, signer.port)
        for number in numbers:
            await asyncio.sleep(began + number / rate - time.monotonic())
            head = signer.head("PUT", f"/shared/{prefix}/{number}", sha256=digest, length=size)
            assert (await connection.ask(head, pieces)).status == 200
        connection.close()

    await asyncio.gather(*(client() for _ in range(CONNECTIONS)))
    return count / (time.monotonic() - began)


def commit_times(region: Region, prefix: str) -> dict[str, float]:
    with psycopg.connect(region.store.database_url) as database:
        return dict(database.execute(ARRIVALS, [f"{prefix}/%"]).fetchall())


def drain(source: Region) -> tuple[float, int]:
    """Seconds until nothing is pending, and the largest worker's resident bytes meanwhile."""
    workers = [
        pid for pid, role in processes.of_home(source.store.home).items() if role == "worker"
    ]
    began, peak = time.monotonic(), 0
    with psycopg.connect(source.store.database_url, autocommit=True) as database:

        def is_done() -> bool:
            nonlocal peak
            peak = max(peak, *map(processes.resident_bytes, workers))
            return not database.execute("SELECT 1 FROM replication_transfer LIMIT 1").fetchone()

        wait_for(is_done, "the backlog to drain", within_s=600)
    return time.monotonic() - began, peak


def one_round(
    source: Region, target: Region, prefix: str, size: int, count: int
) -> dict[str, float]:
    """Write straight to the target, then drain a backlog of as many objects."""

    def cpu_ms(region: Region) -> float:
        return processes.cpu_by_role(region.store.home).total() * 1000 / count

    source.store.manage("jobs", "pause", "--family", "replicate")
    asyncio.run(put(source, f"backlog-{prefix}", size, count))
    wait_until_idle(source.store.home)
    before = cpu_ms(target)
    direct = asyncio.run(put(target, f"direct-{prefix}", size, count))
    direct_ms = cpu_ms(target) - before
    wait_until_idle(target.store.home)
    source_before, target_before = cpu_ms(source), cpu_ms(target)
    source.store.manage("jobs", "resume", "--family", "replicate")
    seconds, peak = drain(source)
    return {
        "PUTs/s": direct,
        "replicas/s": count / seconds,
        "CPU ms per PUT": direct_ms,
        "CPU ms per replica, source": cpu_ms(source) - source_before,
        "CPU ms per replica, target": cpu_ms(target) - target_before,
        "worker MiB": peak >> 20,
    }


def lag_report(source: Region, target: Region, size: int, rate: float) -> str:
    """The lag of objects that are written at a steady rate."""
    prefix = f"paced-{size}"
    asyncio.run(put(source, prefix, size, 2 + int(rate * PACED_S), rate))
    drain(source)
    sent, arrived = commit_times(source, prefix), commit_times(target, prefix)
    lags = [arrived[key] - at for key, at in sent.items()]
    p99 = statistics.quantiles(lags, n=100, method="inclusive")[-1]
    return f"p99 lag {p99:.1f} s over {len(lags)} objects at a tenth of the PUT rate"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.replication", description=__doc__)
    parser.add_argument("--sizes", nargs="+", choices=CASES, default=["4KiB"])
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be positive")
    with own_store() as first, own_store() as second:
        source, target = Region(first), Region(second)
        create_versioned("shared", source.s3, target.s3)
        source.add_remote("peer", second.access)
        source.replicate("shared")
        for name in options.sizes:
            size, count = CASES[name]
            rounds = [
                one_round(source, target, f"{size}-{number}", size, count)
                for number in range(options.rounds)
            ]
            for figure in rounds[0]:
                values = [one[figure] for one in rounds]
                spread = f"{min(values):.2f} to {max(values):.2f}"
                print(f"{name}: {figure}: {statistics.mean(values):.2f} ({spread})")
            rates = ([one[figure] for one in rounds] for figure in ("replicas/s", "PUTs/s"))
            print(f"{name}: ratio: {ratio(*rates)}")
            if count >= CONNECTIONS:
                rate = statistics.median(one["PUTs/s"] for one in rounds) / 10
                print(f"{name}: {lag_report(source, target, size, rate)}", flush=True)


if __name__ == "__main__":
    main()
