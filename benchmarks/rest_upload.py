"""`python -m benchmarks.rest_upload`: one large `curl -T` to the REST API and to the S3 port."""

from __future__ import annotations

import argparse
import subprocess
import time
from pathlib import Path

from benchmarks import processes
from benchmarks.own_store import own_store, wait_until_idle
from tests.support.accounts import patient_client

MIB = 1 << 20


def upload(home: Path, role: str, file: Path, *arguments: str) -> float:
    """Print and return MiB/s, with the resident memory of the role's largest process."""
    wait_until_idle(home)
    pids = [pid for pid, name in processes.of_home(home).items() if name == role]
    before = peak = max(map(processes.resident_bytes, pids))
    began = time.monotonic()
    curl = subprocess.Popen(["curl", "-fsS", "-T", file, *arguments], stdout=subprocess.DEVNULL)
    while curl.poll() is None:
        peak = max(peak, *map(processes.resident_bytes, pids))
        time.sleep(0.05)
    if curl.returncode:
        raise SystemExit(f"The upload to the {role} failed.")
    rate = file.stat().st_size / MIB / (time.monotonic() - began)
    print(f"{role}: {rate:.0f} MiB/s, {before // MIB} MiB resident before, {peak // MIB} at peak")
    return rate


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=5120, help="needs three times this on disk")
    size_bytes = parser.parse_args().mib * MIB
    with own_store() as store:
        file = store.home / "zeros"
        with file.open("wb") as sparse:
            sparse.truncate(size_bytes)
        url, session = store.console()
        session.put(f"{url}/buckets/bench").raise_for_status()
        signed = patient_client(store).generate_presigned_url(
            "put_object", {"Bucket": "bench", "Key": "s3"}
        )
        s3 = upload(store.home, "gateway", file, signed)
        token = f"Authorization: {session.headers['Authorization']}"
        rest = upload(store.home, "console", file, "-H", token, f"{url}/buckets/bench/objects/rest")
    print(f"REST / S3: {rest / s3:.2f}")


if __name__ == "__main__":
    main()
