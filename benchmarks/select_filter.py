"""`python -m benchmarks.select_filter`: S3 Select filters 100 MB of CSV, beside MinIO."""

import argparse
import random
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import psutil

from benchmarks import processes
from benchmarks.client import Access
from benchmarks.figures import ratio
from benchmarks.own_store import own_store, wait_until_idle
from benchmarks.peers import PEERS
from tests.support.accounts import client_for
from tests.support.select import select_bytes

BUCKET = "select"
CITIES = ("Oslo", "Lima", "Accra", "Hanoi", "Perth", "Quito", "Riga", "Tunis", "Osaka", "Cork")
FILTERS = {
    "text": "SELECT s.id, s.amount FROM S3Object s WHERE s.city = 'Lima'",
    "number": "SELECT * FROM S3Object s WHERE CAST(s.quantity AS INT) > 990",
    "LIKE": "SELECT COUNT(*) FROM S3Object s WHERE s.note LIKE '%abc%'",
}


def orders(size_bytes: int) -> bytes:
    rng = random.Random(1)
    data = bytearray(b"id,placed,city,quantity,amount,note\n")
    while len(data) < size_bytes:
        data += (
            f"{len(data)},2024-{rng.randint(1, 12):02}-{rng.randint(1, 28):02},"
            f"{rng.choice(CITIES)},{rng.randint(1, 1000)},{rng.uniform(1, 9999):.2f},"
            f"{rng.randbytes(16).hex()}\n"
        ).encode()
    return bytes(data)


class Target:
    """A server with the test's objects, and a way to read its CPU time."""

    def __init__(self, access: Access, cpu_s: Callable[[], float], objects: dict[str, bytes]):
        self._s3 = client_for(
            access.endpoint, access.access_key, access.secret_key, read_timeout=300
        )
        self._cpu_s = cpu_s
        self._s3.create_bucket(Bucket=BUCKET)
        for key, data in objects.items():
            self._s3.put_object(Bucket=BUCKET, Key=key, Body=data)

    def run(self, key: str, sql: str) -> tuple[bytes, float, float]:
        """The result, the seconds that it took, and the server's CPU-seconds."""
        source = {"CSV": {"FileHeaderInfo": "USE"}}
        cpu_s, started = self._cpu_s(), time.monotonic()
        result = select_bytes(self._s3, BUCKET, key, sql, InputSerialization=source)
        return result, time.monotonic() - started, self._cpu_s() - cpu_s


def query_peak_mib(home: Path) -> float:
    pids = [pid for pid, role in processes.of_home(home).items() if role == "select"]
    status = [line for pid in pids for line in Path(f"/proc/{pid}/status").read_text().split("\n")]
    return max(int(line.split()[1]) for line in status if line.startswith("VmHWM:")) / 1024


def compare(name: str, ours: Target, theirs: Target, megabytes: int, rounds: int) -> None:
    pairs = [[one.run("large", FILTERS[name]) for one in (ours, theirs)] for _ in range(rounds)]
    if len({result for pair in pairs for result, _, _ in pair}) > 1:
        raise SystemExit(f"The results of the {name} filter differ.")
    figures = [
        f"{megabytes / statistics.mean(wall_s for _, wall_s, _ in runs):.0f} MB/s and"
        f" {statistics.mean(cpu_s for _, _, cpu_s in runs):.1f} CPU-seconds"
        for runs in zip(*pairs, strict=True)
    ]
    own_s, other_s = ([wall_s for _, wall_s, _ in runs] for runs in zip(*pairs, strict=True))
    print(f"{name}: objstore {figures[0]}; MinIO {figures[1]}; {ratio(other_s, own_s)} of its rate")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    objects = {
        "small": orders(options.megabytes * 10**5),
        "large": orders(options.megabytes * 10**6),
    }
    # One process must see every query, for its peak memory to mean anything.
    settings = {"OBJSTORE_S3_WORKERS": "1", "OBJSTORE_SELECT_IDLE_S": "1h"}
    with own_store(settings) as store, PEERS["minio"].running() as access:
        (minio,) = [one for one in psutil.Process().children() if one.name() == "minio"]
        ours = Target(store.access, lambda: processes.cpu_by_role(store.home).total(), objects)
        theirs = Target(access, lambda: sum(minio.cpu_times()[:2]), objects)
        wait_until_idle(store.home)
        for sql in FILTERS.values():
            ours.run("small", sql)
            theirs.run("small", sql)
        small_mib = query_peak_mib(store.home)
        for name in FILTERS:
            compare(name, ours, theirs, options.megabytes, options.rounds)
        print(
            f"Peak memory of the query process: {query_peak_mib(store.home):.0f} MiB,"
            f" and {small_mib:.0f} MiB for a tenth of the data"
        )


if __name__ == "__main__":
    main()
