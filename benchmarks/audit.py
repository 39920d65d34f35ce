"""`python -m benchmarks.audit`: audited 4 KiB requests, as a share of the rate without a trail."""

import argparse
import asyncio
import statistics
import time

from benchmarks.figures import ratio
from benchmarks.own_store import own_store
from benchmarks.s3 import KIB, Bench
from tests.support.accounts import patient_client


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--seconds", type=float, default=2)
    options = parser.parse_args()
    with own_store() as store:
        bench = Bench(store.access, store.home, seconds=options.seconds, signed=True)
        asyncio.run(bench.prepare())
        bucket = patient_client(store).list_buckets()["Buckets"][0]["Name"]
        store.manage(
            "bucket", "create", "vault", "--object-lock", "--default-retention=governance:1d"
        )
        store.manage("audit", "enable", bucket, "vault")
        url, api = store.console()
        setting = f"{url}/api/v1/buckets/{bucket}/audit"

        def wait_for_delivery() -> None:
            while (trail := api.get(f"{setting}/status").json()["trails"][0])["waiting"] > 2:
                if trail["last_error"]:
                    raise SystemExit(trail["last_error"])
                time.sleep(0.5)

        def rates(number: int, is_audited: bool) -> list[float]:
            wanted = {"target_bucket": "vault", "reads": True}
            api.request("PUT" if is_audited else "DELETE", setting, json=wanted).raise_for_status()
            cells = asyncio.run(bench.size(2 * number + is_audited, 4 * KIB, 32))
            if errors := [one.errors for one in cells if one.errors]:
                raise SystemExit(f"Requests failed: {errors}")
            wait_for_delivery()
            return [one.per_second for one in cells]

        rounds = [
            {mode: rates(number, mode) for mode in (number % 2 == 0, number % 2 == 1)}
            for number in range(options.rounds)
        ]
        for index, method in enumerate(("PUT", "GET")):
            audited, plain = ([one[mode][index] for one in rounds] for mode in (True, False))
            print(f"{method}: {ratio(audited, plain)} of {statistics.mean(plain):.0f} requests/s")
        print(store.manage("audit", "verify", bucket))


if __name__ == "__main__":
    main()
