"""How long a client may stop reading a response, as a paused video or a full pipe does."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable

from objstore_core.base.config import config
from objstore_core.base.io import budget

LONGEST_S = 6 * 3600.0
# Half of the console's connections.
_MAX_KEPT = 250
_LOOK_EVERY_S = 5.0

# A paused download keeps the files of a deleted object open. The inventory of drives sets this.
is_space_short = False
_kept: set[asyncio.Timeout] = set()


def limit_s(idle_s: float) -> float:
    """`idle_s` if memory or space is short, or if an operator has chosen that timeout."""
    pools = (budget.current().transfers, budget.current().reads)
    is_short = is_space_short or any(2 * pool.used > pool.size for pool in pools)
    return idle_s if is_short or "OBJSTORE_S3_IDLE_TIMEOUT_S" in config().explicit else LONGEST_S


async def wait_for_client(sending: Awaitable[None], idle_s: float) -> None:
    """Raises `TimeoutError` once the pause is longer than the limit of that moment."""
    loop = asyncio.get_running_loop()
    began = loop.time()
    timer: asyncio.TimerHandle

    def look() -> None:
        nonlocal timer
        _kept.add(timeout)
        allowed_s = limit_s(idle_s) if len(_kept) <= _MAX_KEPT else idle_s
        if allowed_s == idle_s or loop.time() > began + allowed_s:
            timeout.reschedule(0)
        else:
            timer = loop.call_later(min(idle_s, _LOOK_EVERY_S), look)

    async with asyncio.timeout(None) as timeout:
        timer = loop.call_later(idle_s, look)
        try:
            await sending
        finally:
            timer.cancel()
            _kept.discard(timeout)
