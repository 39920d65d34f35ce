"""A request fails when it stops making progress, however long it takes otherwise."""

import asyncio

import pytest

from objstore_core.base.errors import RequestStalled
from objstore_core.base.io import progress


async def test_a_stalled_block_fails_even_if_its_clean_up_hangs_too():
    with pytest.raises(RequestStalled), progress.StallWatchdog(0.02).watch():
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.Event().wait()

    assert not asyncio.current_task().cancelling()


@pytest.mark.parametrize(("step", "seconds"), [(progress.advance, 0.015), (progress.pause, 100)])
async def test_progress_and_slow_clients_are_not_stalls(monkeypatch, step, seconds):
    now = 0
    monkeypatch.setattr(progress, "monotonic", lambda: now)

    with progress.StallWatchdog(0.02).watch():
        for _ in range(5):
            step()
            now += seconds
            await asyncio.sleep(0.01)

    assert now > 0.02
