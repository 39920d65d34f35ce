"""`python -m benchmarks.scrub`: the rate of GETs during a scrub at the default throttle.

Turns with and without a running scrub alternate, so that other load affects both alike.
"""

import asyncio
import statistics
import time

from benchmarks.client import Signer, once
from benchmarks.own_store import own_store
from tests.support.local_store import wait_for
from tests.support.resting import Resting

OBJECTS = 12
OBJECT_BYTES = 16 << 20
TURNS = 6
TURN_S = 3.0
CLIENTS = 4
_PASS = """SELECT owe('scrub', '', 0, NULL, '{"full": true}')"""
_RUNNING = "SELECT 1 FROM job WHERE family = 'scrub' AND state = 'leased'"


async def gets_per_s(signer: Signer) -> float:
    """Ranged GETs of 256 KiB."""
    count, end = 0, time.monotonic() + TURN_S

    async def client() -> None:
        nonlocal count
        while time.monotonic() < end:
            await once(
                signer,
                "GET",
                f"/bench/{count % OBJECTS}",
                headers=[("range", "bytes=0-262143")],
                ok=(206,),
            )
            count += 1

    await asyncio.gather(*(client() for _ in range(CLIENTS)))
    return count / TURN_S


def main() -> None:
    with own_store() as store:
        data, signer = Resting(store, seed=1), Signer(store.access)
        data.put("bench", [OBJECT_BYTES] * OBJECTS)
        store.wait_for_console()
        ratios = []
        for _ in range(TURNS):
            # A job that was sent just before the pause would wait a minute to be sent again.
            data.sql("UPDATE job SET sent_at = NULL WHERE family = 'scrub'")
            data.sql(_PASS)
            wait_for(lambda: data.sql(_RUNNING), "the scrub to run")
            during = asyncio.run(gets_per_s(signer))
            with data.paused("scrub"):
                wait_for(lambda: not data.sql(_RUNNING), "the scrub to pause")
                without = asyncio.run(gets_per_s(signer))
            ratios.append(during / without)
            print(f"{during:,.0f} GET/s during a scrub, {without:,.0f} without")
        print(f"Median: {statistics.median(ratios):.0%} of the rate")


if __name__ == "__main__":
    main()
