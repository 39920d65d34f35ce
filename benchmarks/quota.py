"""`python -m benchmarks.quota`: 4 KiB PUTs under a quota, as a share of the rate without one."""

import argparse
import asyncio
import statistics

from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import KIB, Bench
from tests.support.accounts import patient_client


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=8)
    parser.add_argument("--seconds", type=float, default=2)
    options = parser.parse_args()
    with own_store() as store:
        bench = Bench(store.access, store.home, seconds=options.seconds, signed=True)
        asyncio.run(bench.prepare())
        bucket = patient_client(store).list_buckets()["Buckets"][0]["Name"]
        url, api = store.console()

        def rate(number: int, has_quota: bool) -> float:
            limits = {"quota_bytes": 1 << 40 if has_quota else None}
            api.patch(f"{url}/api/v1/buckets/{bucket}/limits", json=limits).raise_for_status()
            wait_until_idle(store.home)
            puts = asyncio.run(bench.size(2 * number + has_quota, 4 * KIB, 32, put_only=True))[0]
            if puts.errors:
                raise SystemExit(f"Requests failed: {puts.errors}")
            return puts.per_second

        rounds = [
            {mode: rate(number, mode) for mode in (number % 2 == 0, number % 2 == 1)}
            for number in range(options.rounds)
        ]
    limited, plain = ([one[mode] for one in rounds] for mode in (True, False))
    print(f"PUT 4 KiB: {ratio(limited, plain)} of {statistics.mean(plain):.0f} requests/s")


if __name__ == "__main__":
    main()
