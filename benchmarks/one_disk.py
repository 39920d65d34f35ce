"""Measure `objstore server DIR`: its memory, what a small volume holds, and its writes when idle.

`space` mounts a volume, so run it as root under `unshare -m`.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmarks import footprint, startup
from benchmarks.client import Fault, Signer, once
from benchmarks.s3 import MIB
from tests.support.repository import REPOSITORY

VOLUME_BYTES = 2 << 30
WRITE_EVERY_S = 10


def memory(data: Path, options: argparse.Namespace) -> None:
    """The PSS of all processes with a write and a health check every ten seconds, then idle."""
    with startup.serving(startup.OBJSTORE, REPOSITORY, data, options.flags) as signer:
        sizes = []
        for second in range(0, options.watch_s, footprint.SAMPLE_EVERY_S):
            if second % WRITE_EVERY_S == 0:
                asyncio.run(once(signer, "PUT", f"/first/{second}", body=os.urandom(4096)))
                health = f"http://{signer.host}:{signer.port}/minio/health/ready"
                urllib.request.urlopen(health).close()
            time.sleep(footprint.SAMPLE_EVERY_S)
            sizes.append(footprint.total_mib(data))
        print(footprint.memory_table(data))
        print(f"\nIn use: {statistics.median(sizes):.0f} MiB, at most {max(sizes):.0f}.\n")
        print(footprint.idle_report(data, options.idle_s, watch_s=20))


def space(data: Path, options: argparse.Namespace) -> None:
    """Fill the volume, delete some objects, and time the next write."""
    body = os.urandom(options.object_kib << 10)
    with (
        _volume(data),
        startup.serving(startup.OBJSTORE, REPOSITORY, data, options.flags) as signer,
    ):
        count = 0
        while _put(signer, count, body):
            count += 1
        used = sum(file.stat().st_blocks * 512 for file in data.glob("drives/**/*"))
        print(f"Stored {count * len(body) // MIB} MiB before the first refusal.")
        print(f"Bytes on the drives for each byte: {used / (count * len(body)):.3f}")
        # Every second one, so that small objects free space only through compaction.
        for number in range(0, count // 4, 2):
            asyncio.run(once(signer, "GET", f"/first/{number}"))
            asyncio.run(once(signer, "DELETE", f"/first/{number}", ok=(204,)))
        began, refusals = time.monotonic(), 0
        while not _put(signer, count, body):
            refusals += 1
        print(f"A write after deletes: {time.monotonic() - began:.1f} s, {refusals} refusals.")


def idle_writes(data: Path, options: argparse.Namespace) -> None:
    """Name what changes on the drives after the first backup."""
    flags = [*options.flags, "--set=backup.first_after_s=1"]
    with startup.serving(startup.OBJSTORE, REPOSITORY, data, flags):
        time.sleep(options.idle_s)
        began = time.time()
        time.sleep(options.watch_s)
        changed = [path for path in data.glob("drives/**/*") if path.stat().st_ctime > began]
        print(f"{len(changed)} paths changed in {options.watch_s} s.", *changed, sep="\n")


def _put(signer: Signer, number: int, body: bytes) -> bool:
    try:
        asyncio.run(once(signer, "PUT", f"/first/{number}", body=body))
    except Fault, OSError:
        return False
    return True


@contextmanager
def _volume(mount_point: Path) -> Iterator[None]:
    image = mount_point.with_name("volume")
    with image.open("wb") as file:
        file.truncate(VOLUME_BYTES)
    mount_point.mkdir()
    subprocess.run(["mkfs.ext4", "-q", image], check=True)
    subprocess.run(["mount", "-o", "loop", image, mount_point], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", mount_point], check=True)


def main() -> None:
    """Run one measurement. Unknown flags, such as `--erasure-coding`, go to the store."""
    measurements = {"memory": memory, "space": space, "idle-writes": idle_writes}
    parser = argparse.ArgumentParser(prog="python -m benchmarks.one_disk", description=__doc__)
    parser.add_argument("measurement", choices=measurements)
    parser.add_argument("--object-kib", type=int, default=16 << 10)
    parser.add_argument("--watch-s", type=int, default=180, help="how long to measure")
    parser.add_argument("--idle-s", type=int, default=300, help="until the store counts as idle")
    options, flags = parser.parse_known_args()
    options.flags = flags
    with tempfile.TemporaryDirectory(prefix="objstore-bench-") as name:
        Path(name).chmod(0o755)
        measurements[options.measurement](Path(name, "data"), options)


if __name__ == "__main__":
    main()
