"""How fast a backlog of events drains to each broker, against the 4 KiB PUTs that created it."""

import argparse
import asyncio
import statistics
import time

import psycopg

from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.replication import put
from tests.support.event_brokers.running import BROKERS, running_broker
from tests.support.local_store import wait_for
from tests.support.regions import Region


def one_round(region: Region, prefix: str, count: int) -> tuple[float, float]:
    """PUTs per second while delivery is paused, and then delivered events per second."""
    store = region.store
    with psycopg.connect(store.database_url, autocommit=True) as database:

        def has_queued(events: int) -> bool:
            query = "SELECT 1 FROM event_delivery OFFSET %s LIMIT 1"
            return bool(database.execute(query, [events - 1]).fetchone())

        store.manage("jobs", "pause", "--family", "deliver")
        puts_per_s = asyncio.run(put(region, prefix, 4096, count))
        wait_for(lambda: has_queued(count), "the backlog")
        wait_until_idle(store.home)
        store.manage("jobs", "resume", "--family", "deliver")
        began = time.monotonic()
        [(left,)] = database.execute("SELECT count(*) FROM event_delivery")
        wait_for(lambda: not has_queued(1), "the backlog to drain", within_s=600)
        return puts_per_s, left / (time.monotonic() - began)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.brokers", description=__doc__)
    parser.add_argument("--kinds", nargs="+", choices=BROKERS, default=list(BROKERS))
    parser.add_argument("--events", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if min(options.rounds, options.events) < 1:
        parser.error("--rounds and --events must be positive")
    with own_store() as store:
        region, (url, operator) = Region(store), store.console()
        region.s3.create_bucket(Bucket="shared")
        for kind in options.kinds:
            with running_broker(kind) as broker:
                target = {"name": kind, "kind": kind, **broker.target("benchmark")}
                operator.post(f"{url}/api/v1/event-targets", json=target).raise_for_status()
                rule = {"QueueArn": f"arn:objstore:sqs:::{kind}", "Events": ["s3:ObjectCreated:*"]}
                region.s3.put_bucket_notification_configuration(
                    Bucket="shared", NotificationConfiguration={"QueueConfigurations": [rule]}
                )
                rounds = [
                    one_round(region, f"{kind}-{n}", options.events) for n in range(options.rounds)
                ]
            puts, events = zip(*rounds, strict=True)
            print(
                f"{kind}: {statistics.mean(puts):,.0f} PUTs/s,"
                f" {statistics.mean(events):,.0f} events/s, ratio {ratio(events, puts)}",
                flush=True,
            )


if __name__ == "__main__":
    main()
