"""`python -m benchmarks.lifecycle`: expiry against DeleteObjects, and passes with nothing due.

Buckets are filled with empty objects by SQL. The job's handler runs in this process.
"""

import argparse
import os
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import django
import psycopg

from benchmarks import processes
from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from objstore_core.base import config
from tests.support.accounts import patient_client

EXPIRED = 20_000
# Half of the keys are under logs/ and up to 20 days old; the others are up to 100 days old.
FILL = """
INSERT INTO version (id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers,
                     metadata, tags, storage_class, storage_policy, lock_hold, last_modified)
SELECT gen_random_uuid(), b.id, (ARRAY['logs/', 'data/'])[mod(n, 2) + 1] || lpad(n::text, 8, '0'),
       -n, true, false, true, 0, '', '{}', '{}', '{}', 'STANDARD', b.storage_policy, false,
       now() - make_interval(days => 2 + mod(n / 2, 18 + 80 * mod(n, 2)))
  FROM bucket b, generate_series(%s::integer, %s) n WHERE b.name = %s
"""


def one_pass() -> tuple[float, int]:
    """Seconds, and versions expired."""
    from workers.handlers.versions.lifecycle import lifecycle

    began = time.monotonic()
    *_, last = lifecycle("", None, None)
    return time.monotonic() - began, last.done


def compare(
    home: Path, ways: dict[str, Callable[[], None]], fill: Callable[[], None], rounds: int
) -> None:
    """Empty the bucket in both ways, in alternating order, after one round of warm-up."""
    rates: dict[str, list[float]] = {name: [] for name in ways}
    cpu_s: dict[str, list[float]] = {name: [] for name in ways}
    for number in range(rounds + 1):
        for name in sorted(ways, reverse=number % 2 == 1):
            fill()
            used_s, began = _cpu_s(home), time.monotonic()
            ways[name]()
            if number:
                rates[name].append(EXPIRED / (time.monotonic() - began))
                cpu_s[name].append(_cpu_s(home) - used_s)
    for name, found in rates.items():
        print(
            f"{name}: {statistics.mean(found):,.0f}/s ({min(found):,.0f} to {max(found):,.0f}),"
            f" {statistics.mean(cpu_s[name]):.2f} CPU-seconds a round"
        )
    print(f"Ratio in {rounds} rounds: {ratio(*rates.values())}")


def _cpu_s(home: Path) -> float:
    used = processes.cpu_by_role(home)
    return time.process_time() + used["postgres"] + used["gateway"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--expiry-only", action="store_true", help="skip the idle passes")
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    with own_store() as store, psycopg.connect(store.database_url, autocommit=True) as database:
        os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
        config.install(
            config.Config.from_env({**store.environment(), "DATABASE_URL": store.database_url})
        )
        django.setup()
        store.manage("jobs", "pause", "--family", "lifecycle")
        s3 = patient_client(store)
        s3.create_bucket(Bucket="bench")

        def set_rules(days_by_prefix: dict[str, int]) -> None:
            rules = [
                {"Status": "Enabled", "Prefix": prefix, "Expiration": {"Days": days}}
                for prefix, days in days_by_prefix.items()
            ]
            s3.put_bucket_lifecycle_configuration(
                Bucket="bench", LifecycleConfiguration={"Rules": rules}
            )

        def fill(first: int, last: int) -> None:
            database.execute(FILL, (first, last, "bench"))
            database.execute("VACUUM ANALYZE version")

        keys: list[dict[str, str]] = []

        def refill() -> None:
            fill(1, EXPIRED)
            keys[:] = [{"Key": key} for (key,) in database.execute("SELECT key FROM version")]

        def delete_objects() -> None:
            for first in range(0, EXPIRED, 1000):
                s3.delete_objects(
                    Bucket="bench", Delete={"Objects": keys[first : first + 1000], "Quiet": True}
                )

        def expire() -> None:
            _, expired = one_pass()
            assert expired == EXPIRED

        set_rules({"": 1})
        wait_until_idle(store.home)
        ways = {"Expiry": expire, "DeleteObjects": delete_objects}
        compare(store.home, ways, refill, options.rounds)
        if options.expiry_only:
            return
        set_rules({"": 365, "logs/": 30})
        for first, last in ((1, 100_000), (100_001, 1_000_000)):
            fill(first, last)
            seconds = statistics.median(one_pass()[0] for _ in range(9))
            print(f"Nothing due among {last:,} objects: {seconds * 1000:.0f} ms")


if __name__ == "__main__":
    main()
