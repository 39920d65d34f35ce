"""Files written alike: who stays behind is left behind."""

from __future__ import annotations

import asyncio
from time import monotonic
from typing import Any, cast

from storage_nodes.stores.base import ShardFile
from storage_nodes.write.fanout import Fanout

GRACE_S = 1.5
TOOK_S = 0.2


class File:
    async def abandon(self) -> None:
        return


async def test_a_drive_that_hangs_is_waited_for_once_after_the_others() -> None:
    left: list[int] = []
    fanout = Fanout(
        [cast(ShardFile, File()) for _ in range(9)],
        quorum=8,
        grace_s=GRACE_S,
        on_bad=lambda index, _: left.append(index),
    )
    released = asyncio.Event()

    async def step(index: int, _: Any) -> None:
        await (released.wait() if index == 3 else asyncio.sleep(TOOK_S))

    began = monotonic()
    await fanout.run(step)

    assert left == [3]
    assert TOOK_S + GRACE_S <= monotonic() - began + 0.01 < TOOK_S + 2 * GRACE_S
    released.set()
    await fanout.abandon()
