"""A paused download is kept until something is short."""

import asyncio
from dataclasses import replace

import pytest

from objstore_core.base.config import config, override
from objstore_core.base.io import budget, pauses


@pytest.fixture(autouse=True)
def room(monkeypatch):
    monkeypatch.setattr(pauses, "is_space_short", False)


@pytest.mark.parametrize("short", ["space", "transfers", "reads"])
async def test_a_pause_outlasts_the_idle_timeout_until_something_is_short(short, monkeypatch):
    paused = asyncio.create_task(pauses.wait_for_client(asyncio.Event().wait(), 0.001))
    await pauses.wait_for_client(asyncio.sleep(0.02), 0.001)
    assert not paused.done()

    if pool := getattr(budget.current(), short, None):
        monkeypatch.setattr(pool, "used", pool.size)
    else:
        pauses.is_space_short = True

    with pytest.raises(TimeoutError):
        await paused


async def test_a_chosen_timeout_always_applies():
    with override(replace(config(), explicit=frozenset({"OBJSTORE_S3_IDLE_TIMEOUT_S"}))):
        assert pauses.limit_s(5) == 5
