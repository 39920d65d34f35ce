"""`python -m benchmarks.disk`: how fast this disk lets large bodies be written, by any store.

A coded segment is k + m files that are written side by side, past the page cache, and synced. This
does the same with zeros and no coding: the rate of bodies is k of k + m of it, which no store that
syncs can exceed on this disk. The median of `--runs`.
"""

from __future__ import annotations

import argparse
import os
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from core.io.malloc import page_aligned
from storage_nodes import policy
from storage_nodes.node.disk import Disk

CELL_BYTES = 1 << 20


def written_in(folder: Path, files: int, cells: int) -> float:
    """Seconds until so many files of so many cells are durable."""
    disk, content = Disk(), page_aligned(CELL_BYTES)

    def write(number: int) -> None:
        fd = os.open(folder / str(number), os.O_RDWR | os.O_CREAT)
        try:
            disk.bypass_cache(fd)
            disk.allocate(fd, cells * CELL_BYTES)
            for cell in range(cells):
                disk.write(fd, cell * CELL_BYTES, [content])
            disk.fdatasync(fd)
        finally:
            os.close(fd)

    with ThreadPoolExecutor(files) as threads:
        began = time.perf_counter()
        list(threads.map(write, range(files)))
        return time.perf_counter() - began


def main() -> None:
    asking = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    asking.add_argument("--policy", default="ec-6-3")
    asking.add_argument("--cells", type=int, default=64, help="MiB in each file")
    asking.add_argument("--runs", type=int, default=5)
    asking.add_argument("--folder", help="where the drives are; a temporary directory if not said")
    asked = asking.parse_args()
    chosen = policy.policy(asked.policy)
    rates = []
    for _ in range(asked.runs):
        with tempfile.TemporaryDirectory(dir=asked.folder) as folder:
            took = written_in(Path(folder), chosen.width, asked.cells)
            rates.append(chosen.width * asked.cells * CELL_BYTES / took / 1e6)
    rate = statistics.median(rates)
    print(f"written     {rate:6.0f} MB/s")
    print(f"of bodies   {rate * chosen.needed / chosen.width:6.0f} MB/s with {asked.policy}")


if __name__ == "__main__":
    main()
