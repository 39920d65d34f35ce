"""How tenants share a pool."""

import asyncio
from dataclasses import replace

import pytest

from objects.select.slots import Slots
from objstore_core.base.config import config
from tests.support.select import fails


class Queries:
    """Each is named by its tenant's letter and a number, and holds a slot until it is ended."""

    def __init__(self, **settings):
        self.slots = Slots(replace(config().select, **settings))
        self.tasks, self.started = {}, []

    async def start(self, *names):
        for name in names:
            self.tasks[name] = asyncio.create_task(self._run(name))
        await asyncio.sleep(0)

    async def end(self, *names):
        ending = [self.tasks.pop(name) for name in names]
        for task in ending:
            task.cancel()
        await asyncio.gather(*ending, return_exceptions=True)

    async def _run(self, name):
        async with self.slots.hold(name[0]):
            self.started.append(name)
            await asyncio.Event().wait()


@pytest.fixture
async def new_queries():
    made = []

    def make(**settings):
        made.append(Queries(**settings))
        return made[-1]

    yield make
    for queries in made:
        await queries.end(*queries.tasks)


async def test_a_tenant_leaves_one_slot_to_the_others(new_queries):
    queries = new_queries(processes=3)
    await queries.start("a1", "a2", "a3", "b1", "c1")

    assert queries.started == ["a1", "a2", "b1"]


async def test_a_free_slot_goes_to_the_tenant_that_holds_fewest(new_queries):
    queries = new_queries(processes=3)
    await queries.start("a1", "b1", "b2", "a2", "c1")

    await queries.end("b1")
    assert queries.started[3:] == ["c1"]


async def test_tenants_take_turns(new_queries):
    queries = new_queries(processes=1)
    await queries.start("a1", "a2", "a3", "b1", "b2")
    for _ in range(4):
        await queries.end(queries.started[-1])

    assert queries.started == ["a1", "b1", "a2", "b2", "a3"]


async def test_a_full_queue_refuses_only_its_own_tenant(new_queries):
    queries = new_queries(processes=1, queue=1)
    await queries.start("a1", "a2", "a3", "b1")

    with fails("SlowDown"):
        await queries.tasks["a3"]
    await queries.end("a1")
    assert queries.started == ["a1", "b1"]


async def test_a_query_that_leaves_as_it_gets_a_slot_passes_it_on(new_queries):
    queries = new_queries(processes=1)
    await queries.start("a1", "a2", "a3", "a4")

    await queries.end("a3", "a1", "a2")
    assert queries.started == ["a1", "a4"]
