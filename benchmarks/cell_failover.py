"""`python -m benchmarks.cell_failover`: how long writes pause when a cell is lost.

Three cells run on this machine with automatic failover. A client writes through a cell that
survives, and retries at once. Then all processes of the bucket's home are killed.
"""

import argparse
import statistics
import threading
import time
from contextlib import suppress
from typing import Any

from tests.support.cell_campaign import three_cells
from tests.support.cell_model import FAILURES
from tests.support.cells import protected, wait_for_standby

_WRITING_S = 5.0


def measure(home: Any, standby: Any, client: Any) -> tuple[float, float]:
    """The pause, and the age at the kill of the oldest write that the standby lacked."""
    bucket = protected(home, standby)
    acknowledged: dict[str, float] = {}
    killed = threading.Event()
    killed_at = float("inf")

    def kill() -> None:
        nonlocal killed_at
        killed_at = time.monotonic()
        home.store.kill_everything()
        killed.set()

    threading.Timer(_WRITING_S, kill).start()
    while True:
        was_killed = killed.is_set()
        with suppress(*FAILURES):
            version = client.hasty.put_object(Bucket=bucket, Key="k", Body=b"x")["VersionId"]
            if was_killed:
                break
            acknowledged[version] = time.monotonic()
        time.sleep(0.05)
    pause_s = time.monotonic() - killed_at
    pages = standby.patient.get_paginator("list_object_versions").paginate(Bucket=bucket)
    arrived = set(pages.search("Versions[].VersionId"))
    missing = [at for version, at in acknowledged.items() if version not in arrived]
    home.start()
    wait_for_standby(bucket, standby, home)
    standby.rest("DELETE", f"buckets/{bucket}/standby")
    return pause_s, max(killed_at - min(missing, default=killed_at), 0.0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    found: dict[str, list[tuple[float, float]]] = {"another cell": [], "the directory's cell": []}
    with three_cells() as cells:
        for _ in range(rounds):
            for title, results in found.items():
                directory = cells[0].get("namespace")["directory"]
                first, *others = sorted(cells, key=lambda cell: cell.name != directory)
                order = [first, *others] if "directory" in title else [*others, first]
                order[0].wait(lambda cell=order[0]: "lease" not in cell.problems(), "the leases")
                results.append(measure(*order))
                for cell in cells:
                    cell.rest("DELETE", "namespace/notices")
    for title, results in found.items():
        pauses, ages = zip(*results, strict=True)
        print(
            f"Losing {title}: writes resumed after {statistics.median(pauses):.1f} s"
            f" ({min(pauses):.1f} to {max(pauses):.1f}); the oldest write that the standby lacked"
            f" was {statistics.median(ages):.1f} s old (at most {max(ages):.1f})"
        )


if __name__ == "__main__":
    main()
