"""A small memory budget for the running event loop."""

import asyncio
from contextlib import contextmanager
from unittest.mock import Mock, patch

from objstore_core.base.config import config
from objstore_core.base.io import bridge, budget, responses


@contextmanager
def budget_of(size_bytes, loop=None):
    made = budget.Budget(size_bytes, config())
    with patch.dict(budget._budgets, {loop or asyncio.get_running_loop(): made}):
        yield made


@contextmanager
def without_memory(has_disk):
    """Uses up the budget of the bridge's loop. Yields a mock that counts the spooled responses."""
    disk = Mock(total=1 << 30, free=has_disk << 40)
    with (
        budget_of(48 << 20, bridge.loop()) as made,
        patch.object(responses, "shutil", Mock(disk_usage=lambda _: disk)),
        patch.object(responses, "Spool", wraps=responses.Spool) as spools,
    ):
        others = [pool.try_take(pool.size) for pool in (made.reads, made.transfers)]
        yield spools
        for one in others:
            one.release()
        assert is_whole(made)


def is_whole(made):
    pools = (made.transfers, made.writes, made.reads, made.uploads, made.documents)
    return not made.receiving and not any(pool.used or pool.queued for pool in pools)


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110 - no event says so
            await asyncio.sleep(0.005)
