"""`python -m benchmarks.replication`: how fast a backlog drains, and the lag under light load."""

import asyncio
import statistics
import time

import psycopg

from benchmarks import processes
from benchmarks.client import Connection, Signer
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import Bodies
from tests.support.local_store import wait_for
from tests.support.regions import Region, create_versioned

CASES = {"4 KiB": (4096, 8000), "16 MiB": (16 << 20, 32), "256 MiB": (256 << 20, 2)}
CONNECTIONS = 32
PACED_S = 15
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
            return not database.execute(
                "SELECT 1 FROM version WHERE replication = 'PENDING' LIMIT 1"
            ).fetchone()

        wait_for(is_done, "the backlog to drain", within_s=600)
    return time.monotonic() - began, peak


def main() -> None:
    with own_store() as first, own_store() as second:
        source, target = Region(first), Region(second)
        create_versioned("shared", source.s3, target.s3)
        source.add_remote("peer", second.access)
        source.replicate("shared")
        for name, (size, count) in CASES.items():
            first.manage("jobs", "pause", "--family", "replicate")
            asyncio.run(put(source, f"backlog-{size}", size, count))
            wait_until_idle(first.home)
            direct = asyncio.run(put(target, f"direct-{size}", size, count))
            wait_until_idle(second.home)
            first.manage("jobs", "resume", "--family", "replicate")
            seconds, peak = drain(source)
            print(
                f"{name}: drains at {count / seconds / direct:.2f} of {direct:.1f} PUTs/s,"
                f" worker {peak >> 20} MiB"
            )
            if count >= CONNECTIONS:
                prefix, rate = f"paced-{size}", direct / 10
                asyncio.run(put(source, prefix, size, 2 + int(rate * PACED_S), rate))
                drain(source)
                sent, arrived = commit_times(source, prefix), commit_times(target, prefix)
                lags = [arrived[key] - at for key, at in sent.items()]
                p99 = statistics.quantiles(lags, n=100, method="inclusive")[-1]
                print(
                    f"{name}: p99 lag {p99:.1f} s over {len(lags)} objects at a tenth of that",
                    flush=True,
                )


if __name__ == "__main__":
    main()
