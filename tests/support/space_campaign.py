"""Fills, deletes, a greedy neighbour, kills and rebuilds on small volumes, in a seeded order.

The arguments are the seed, the number of disks, and `on` or `off` for compression.
"""

import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from itertools import count
from pathlib import Path

from botocore.exceptions import ClientError

from tests.support.accident_host import Server, shell
from tests.support.local_store import wait_for

SIZES = (200_000, 1 << 20, 1 << 20, 3 << 20, 9 << 20)
STEPS = ("prune", "neighbour", "kill", "rebuild", "prune", "neighbour", "kill")
# A quarter of it compresses.
_BYTES = b"".join(random.Random(n).randbytes(3 << 10) + bytes(1 << 10) for n in range(4096))


class Campaign:
    def __init__(self, store, seed):
        self.store, self.s3, self.chance = store, store.s3, random.Random(seed)
        self.sizes, self._numbers, self._has_neighbour = {}, count(), False

    def run(self):
        self.start()
        self.s3.create_bucket(Bucket="files")
        for step in ("fill", *self.chance.sample(STEPS, len(STEPS)), "prune"):
            print(step, getattr(self, step)() or "", flush=True)
            self.read(self.chance.sample(sorted(self.sizes), 10))
            self.delete(1)
        self.read(self.sizes)
        wait_for(self.report_agrees_with_du, "the report to agree with du")

    def start(self):
        assert self.store.start(), self.store.output

    def fill(self, most_bytes=1 << 40):
        """Returns the bytes that were accepted."""
        written = 0
        while written < most_bytes:
            number, size = next(self._numbers), self.chance.choice(SIZES)
            try:
                self.s3.put_object(Bucket="files", Key=str(number), Body=content(number, size))
            except ClientError as error:
                if error.response["Error"]["Code"] != "StorageFull":
                    raise
                break
            self.sizes[number], written = size, written + size
        return written

    def prune(self):
        """The time is only printed, because it depends on the machine."""
        self.fill()
        left = wanted = 0.8 * self.delete(len(self.sizes) // self.chance.choice((3, 5)))
        began = time.monotonic()
        while left > 0 and not self._has_neighbour:
            assert time.monotonic() < began + 180, f"{left} of {wanted} bytes found no room"
            left -= self.fill(left)
        return f"{(wanted - left) / 2**20:.0f} MiB again in {time.monotonic() - began:.0f} s"

    def neighbour(self):
        """It comes or goes."""
        self._has_neighbour = not self._has_neighbour
        self.let_neighbour_grow()

    def let_neighbour_grow(self):
        for disk in self.store.disks:
            with (disk.parent / "neighbour").open("ab" if self._has_neighbour else "wb") as file:
                for step in (1 << 20, 4096):
                    with suppress(OSError):
                        while self._has_neighbour:
                            os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)

    def kill(self):
        self.store.kill_everything()
        self.let_neighbour_grow()
        self.start()

    def rebuild(self):
        self.store.stop()
        self.let_neighbour_grow()
        shutil.rmtree(self.store.home / "postgresql")
        self.start()

    def delete(self, how_many):
        numbers = self.chance.sample(sorted(self.sizes), how_many)
        for number in numbers:
            self.s3.delete_object(Bucket="files", Key=str(number))
        return sum(map(self.sizes.pop, numbers))

    def read(self, numbers):
        for number in numbers:
            body = self.s3.get_object(Bucket="files", Key=str(number))["Body"].read()
            assert body == content(number, self.sizes[number])
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket="files")
        assert set(map(int, pages.search("Contents[].Key"))) == self.sizes.keys()

    def report_agrees_with_du(self):
        reported = self.store.manage_json("cluster", "space")["store_bytes"]
        du = subprocess.run(["du", "-csB1", *self.store.disks], capture_output=True, check=False)
        return abs(reported / int(du.stdout.split()[-2]) - 1) < 0.02


def content(number, size):
    return _BYTES[number * 4099 % (4 << 20) :][:size]


def main(seed, disks, compression):
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="space-")))
        root.chmod(0o755)
        places = [root / f"disk{number}" for number in range(int(disks))]
        for place in places:
            place.mkdir()
            shell("mkfs.ext4", "-q", "-m0", f"{place}.image", "800M")
            shell("mount", "-o", "loop", f"{place}.image", place)
            stack.callback(shell, "umount", "--lazy", place)
            (place / "data").mkdir()
        settings = {"OBJSTORE_CODING_COMPRESSION": compression}
        store = Server([place / "data" for place in places], root / "log", settings)
        stack.callback(store.discard)
        try:
            Campaign(store, int(seed)).run()
        except Exception:
            print(store.log_tail(), store.log.read_text()[-2000:])
            raise
        finally:
            print(store.command("cluster", "space").stdout, store.command("status").stdout)
    print("passed")


if __name__ == "__main__":
    main(*sys.argv[1:])
