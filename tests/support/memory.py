"""A small memory budget for the running event loop."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

from objstore_core.base.config import config
from objstore_core.base.io import budget


@contextmanager
def budget_of(size_bytes, loop=None):
    made = budget.Budget(size_bytes, config())
    with patch.dict(budget._budgets, {loop or asyncio.get_running_loop(): made}):
        yield made


def is_whole(made):
    pools = (made.transfers, made.writes, made.reads, made.uploads, made.documents)
    return not made.receiving and not any(pool.used or pool.queued for pool in pools)


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110 - no event says so
            await asyncio.sleep(0.005)
