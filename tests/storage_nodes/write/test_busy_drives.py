"""A write without a quorum waits longer for a drive that still completes flushes."""

import asyncio
import math
from unittest.mock import AsyncMock

import pytest

from objstore_core.base.errors import QuorumNotMet
from storage_nodes.stores import flushes
from storage_nodes.write import fanout


@pytest.mark.parametrize(
    ("last_flush", "most", "survives"),
    [(math.inf, math.inf, True), (-math.inf, math.inf, False), (math.inf, 2, False)],
    ids=["busy", "hung", "only this file hangs"],
)
async def test_only_a_busy_drive_is_waited_for(monkeypatch, last_flush, most, survives):
    file, blamed, released = AsyncMock(flushes=flushes.Flushes()), [], asyncio.Event()
    file.flushes._last_at, waits = last_flush, iter(range(10, -1, -1))
    monkeypatch.setattr(fanout, "STALL_S", 0.002)
    monkeypatch.setattr(flushes, "MAX_TIMEOUTS", most)
    monkeypatch.setattr(fanout.progress, "extend", lambda: next(waits, 0) or released.set())
    files = fanout.Fanout([file], quorum=1, grace_s=0.001, on_bad=lambda *why: blamed.append(why))

    (outcome,) = await asyncio.gather(files.run(lambda *_: released.wait()), return_exceptions=True)
    released.set()
    await files.abandon()

    assert (outcome is None and not blamed) if survives else isinstance(outcome, QuorumNotMet)
