"""`python -m benchmarks.quota`: 4 KiB PUTs under a quota, as a share of the rate without one."""

import argparse
import asyncio
import statistics

from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import KIB, Bench
from tests.s3.accounts import patient_client


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    options = parser.parse_args()
    with own_store() as store:
        bench = Bench(store.access, store.home, seconds=options.seconds, signed=True)
        asyncio.run(bench.prepare())
        bucket = patient_client(store).list_buckets()["Buckets"][0]["Name"]

        def rate(number: int, has_quota: bool) -> float:
            store.manage("bucket", "set", bucket, "--quota", "1TiB" if has_quota else "none")
            wait_until_idle(store.home)
            puts = asyncio.run(bench.size(2 * number + has_quota, 4 * KIB, 32))[0]
            if puts.errors:
                raise SystemExit(f"Requests failed: {puts.errors}")
            return puts.per_second

        rounds = [
            {mode: rate(number, mode) for mode in (number % 2 == 0, number % 2 == 1)}
            for number in range(options.rounds)
        ]
    ratios = [one[True] / one[False] for one in rounds]
    print(
        f"PUT 4 KiB: {statistics.median(ratios):.2f} of"
        f" {statistics.median(one[False] for one in rounds):.0f} requests/s without a quota"
        f" ({min(ratios):.2f} to {max(ratios):.2f})"
    )


if __name__ == "__main__":
    main()
