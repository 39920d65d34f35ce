"""Pools, what a request takes from them, and the window of a download."""

import asyncio
import random
from contextlib import closing, suppress
from unittest.mock import AsyncMock

import pytest

from objstore_core.base.errors import Overloaded
from objstore_core.base.io import transfers, window
from objstore_core.base.io.budget import Pool
from objstore_features.replication.formats import batch_format
from tests.support.memory import budget_of, is_whole
from tests.support.peer import turns


async def queue(pool, owners, amount=1):
    tasks = [asyncio.create_task(pool.take(amount, owner)) for owner in owners]
    await turns()
    return tasks


async def test_the_tenant_that_holds_least_goes_first():
    pool = Pool("test", 3)
    held = [pool.try_take(1, "a") for _ in range(3)]
    tasks = await queue(pool, "aab")

    for expected in ([False, False, True], [True, False, True], [True, True, True]):
        held.pop().release()
        await turns()
        assert [task.done() for task in tasks] == expected


def test_one_tenant_cannot_take_everything():
    pool = Pool("test", 32)
    while pool.try_take(1, "crowd"):
        pass

    assert pool.used == 30
    assert pool.try_take(2, "bystander")


async def test_a_full_queue_refuses_the_newest_of_the_longest_line():
    pool = Pool("test", 2, max_queued=2)
    held = pool.try_take(2)
    first, second, other = await queue(pool, "aab")
    held.release()

    assert isinstance(second.exception(), Overloaded)
    assert all(await asyncio.gather(first, other))


async def test_an_amount_larger_than_the_pool_is_not_overtaken_for_ever():
    pool = Pool("test", 4)
    held = pool.try_take(1)
    (large,) = await queue(pool, [None], 9)

    assert pool.try_take(1) is None
    held.release()
    assert (await large).amount == 9


@pytest.mark.parametrize("seed", range(5))
async def test_a_pool_is_whole_after_grants_timeouts_and_cancellations(seed):
    chance, pool, tasks = random.Random(seed), Pool("test", 20, max_queued=8), []

    async def use():
        with suppress(Overloaded):
            held = await pool.take(*map(chance.choice, ([1, 5, 9], "abc", [0, None])))
            try:
                assert pool.used <= pool.size
                await turns()
            finally:
                held.release()

    for _ in range(400):
        tasks.append(asyncio.create_task(use()))
        if chance.random() < 0.4:
            chance.choice(tasks[-15:]).cancel()
        await asyncio.sleep(0)
    await asyncio.wait(tasks)

    assert not any(task.exception() for task in tasks if not task.cancelled())
    assert (pool.used, pool.queued, pool._held, pool._queues) == (0, 0, {}, {})


async def test_an_admitted_transfer_gives_up_its_slot_and_reserves_once():
    slots = Pool("test", 1, counts_bytes=False)
    with budget_of(48 << 20) as budget:
        with closing(transfers.Transfer(slots, None)) as transfer:
            assert slots.used == 1
            await transfers.admit(100)
            await transfers.admit(100)
            assert (slots.used, budget.transfers.used) == (0, 100)
        await transfer.admit(100)  # as a task would that outlives the request

        assert is_whole(budget)


async def test_an_admitted_request_that_needs_more_is_charged_without_waiting():
    with budget_of(48 << 20) as budget:
        with closing(transfers.Transfer(None, None)):
            for size in (100, 48 << 20, 100):
                await transfers.admit(size)
            assert budget.transfers.used == 48 << 20

        assert is_whole(budget)


async def test_a_batch_of_replicas_is_admitted_before_it_is_read():
    body = AsyncMock(length=1 << 20, read=AsyncMock(return_value=b""))
    with budget_of(48 << 20) as budget, closing(transfers.Transfer(None, None)):
        budget.transfers.try_take(budget.transfers.size)
        budget.queue_timeout_s = 0
        with pytest.raises(Overloaded):
            await batch_format.decode(body, "")

    body.read.assert_not_called()


async def test_a_window_follows_the_clients_speed_and_the_budget(monkeypatch):
    now = [0.0]
    monkeypatch.setattr(window, "monotonic", lambda: now[0])

    def sizes(rate):
        for _ in range(30):
            yield (size := one.resize())
            one.sending(size)
            now[0] += size / rate

    with budget_of(48 << 20) as budget, closing(transfers.Transfer(None, None)):
        one = window.Window()
        assert set(sizes(256 << 10)) == {window.SMALLEST}
        assert [*sizes(50 << 20)][-1] == window.LARGEST
        assert budget.reads.used == 2 * window.LARGEST
        assert [*sizes(256 << 10)][1] == window.SMALLEST
        assert is_whole(budget)
        assert budget.reads.try_take(budget.reads.size)
        assert set(sizes(50 << 20)) == {window.SMALLEST}
