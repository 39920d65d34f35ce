"""`python -m benchmarks.encryption`: PUT and GET with SSE-S3, as a share of the plain rates."""

import argparse
import asyncio
import statistics

from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.s3 import KIB, MIB, Bench, Cell
from tests.support.accounts import patient_client

SIZES = {"16 MiB": 16 * MIB, "4 KiB": 4 * KIB}
DEFAULT = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=list(SIZES))
    parser.add_argument("--seconds", type=float, default=2)
    options = parser.parse_args()
    with own_store() as store:
        s3 = patient_client(store)
        bench = Bench(store.access, store.home, seconds=options.seconds, signed=True)
        asyncio.run(bench.prepare())
        bucket = s3.list_buckets()["Buckets"][0]["Name"]

        def turn(number: int, size: int, is_encrypted: bool) -> list[Cell]:
            if is_encrypted:
                s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=DEFAULT)
            else:
                s3.delete_bucket_encryption(Bucket=bucket)
            wait_until_idle(store.home)
            cells = asyncio.run(bench.size(2 * number + is_encrypted, size, 32))[:2]
            if errors := [cell.errors for cell in cells if cell.errors]:
                raise SystemExit(f"Requests failed: {errors}")
            return cells

        for name in options.sizes:
            size = SIZES[name]
            rounds = [
                {mode: turn(number, size, mode) for mode in (number % 2 == 0, number % 2 == 1)}
                for number in range(options.rounds)
            ]
            for index, operation in enumerate(("PUT", "GET")):
                encrypted, plain = (
                    [one[mode][index].mb_per_second for one in rounds] for mode in (True, False)
                )
                share = ratio(encrypted, plain)
                print(f"{operation} {name}: {share} of {statistics.mean(plain):.0f} MB/s")


if __name__ == "__main__":
    main()
