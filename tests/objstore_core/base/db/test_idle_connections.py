"""Unused connections are closed, and the next use opens another."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from objstore_core.base.config import config
from objstore_core.base.db import pools
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.idle_connections import IdleConnections

# It runs for longer than the idle time.
BACKEND = "SELECT pg_backend_pid() FROM pg_sleep(0.1)"


@pytest.fixture(autouse=True)
def soon(database, monkeypatch):
    monkeypatch.setattr(pools, "IDLE_CLOSE_S", 0.02)


async def check(backend):
    first = await backend()
    await backend()
    await idle_time()
    assert await backend() != first
    await idle_time()


async def idle_time():
    await asyncio.sleep(0.05)  # the loop runs its timers in order
    for thread in threading.enumerate():
        if thread.name == "idle connections":
            thread.join()


async def test_a_pool_closes_only_what_is_not_in_use():
    lanes = pools.Lanes(config().database, misc=1)
    await check(lambda: lanes.fetch(pools.MISC, BACKEND, writes=True))
    await lanes.close()


async def test_a_thread_loses_its_connection_only_between_uses():
    idle = IdleConnections()

    async def backend():
        query = idle.in_use()(statements.one)
        found = await asyncio.wrap_future(thread.submit(query, BACKEND))
        idle.close_later()
        return found

    with ThreadPoolExecutor(1) as thread:
        await check(backend)
