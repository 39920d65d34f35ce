"""`python -m benchmarks.policy`: 4 KiB GETs with and without a ten-statement bucket policy."""

import asyncio
import json
import statistics

from benchmarks.by_turns import Asked
from benchmarks.own_store import own_store, wait_until_idle
from tests.support.accounts import patient_client

TURNS = 15
CONDITIONS = (
    {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
    {"StringEquals": {"s3:ExistingObjectTag/state": "quarantined"}},
)


def policy(bucket: str) -> str:
    """All statements are about GetObject. Five deny: two by a condition and three by a prefix."""
    base = {"Principal": "*", "Action": "s3:GetObject", "Effect": "Deny"}
    arn = f"arn:aws:s3:::{bucket}"
    statements = [
        *(base | {"Resource": f"{arn}/*", "Condition": one} for one in CONDITIONS),
        *(base | {"Resource": f"{arn}/private-{n}/*"} for n in range(3)),
        *(base | {"Resource": f"{arn}/public-{n}/*", "Effect": "Allow"} for n in range(5)),
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def main() -> None:
    with own_store() as store:
        s3, load = patient_client(store), Asked(store.home, 4096)
        asyncio.run(load.prepare())
        bucket = s3.list_buckets()["Buckets"][0]["Name"]
        wait_until_idle(store.home)
        ratios = []
        for _ in range(TURNS):
            plain = asyncio.run(load.turn("GET", 1)).per_second
            s3.put_bucket_policy(Bucket=bucket, Policy=policy(bucket))
            ratios.append(asyncio.run(load.turn("GET", 1)).per_second / plain)
            s3.delete_bucket_policy(Bucket=bucket)
    low, median, high = statistics.quantiles(ratios)
    print(
        f"GET rate with the policy: {median:.2f} of the plain rate (quartiles {low:.2f}-{high:.2f})"
    )


if __name__ == "__main__":
    main()
