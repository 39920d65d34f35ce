"""Queries in real worker processes: the pool's bounds, the limits, and failures."""

import asyncio
import io
import subprocess
import sys
from dataclasses import replace

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from objects.select import running
from objects.select.events import KeepAlive, Records, Stats
from objects.select.pool import WorkerPool
from objects.select.request import CsvOutput, ParquetInput, SelectRequest
from objects.select.running import RunningQuery
from objstore_core.base.config import config
from objstore_core.base.errors import NotEnoughShards
from objstore_core.base.observability import metrics
from tests.support.repository import REPOSITORY
from tests.support.select import ALL, CSV, fails

NOTHING = f"{ALL} WHERE FALSE"


class Reader:
    """`data`, repeated up to `size` bytes."""

    def __init__(self, data=b"a\n", size=None):
        self.data, self.size = data, size or len(data)
        self.position, self.is_closed = 0, False

    async def read(self, start, stop):
        piece = self.data[start % len(self.data) :][: stop - start]
        self.position = start + len(piece)
        return piece

    async def close(self):
        self.is_closed = True


def endless():
    return Reader((b"x" * 999 + b"\n") * 100, 1 << 60)


@pytest.fixture
async def new_pool(monkeypatch):
    monkeypatch.setattr(running, "KEEP_ALIVE_S", 0.05)
    pools = []

    def make(**settings):
        pools.append(WorkerPool(replace(config().select, **settings)))
        return pools[-1]

    yield make
    for pool in pools:
        await pool.close()


def start(pool, reader=None, sql=ALL, input=CSV):
    request = SelectRequest(expression=sql, input=input, output=CsvOutput())
    return RunningQuery(pool, None, request, reader or Reader())


async def finish(query):
    data = b""
    try:
        while not isinstance(event := await query.next(), Stats):
            data += event.data if isinstance(event, Records) else b""
    finally:
        await query.close()
    return data


async def until(condition):
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.01)


async def busy_process(pool, reader):
    await until(lambda: reader.position)
    (worker,) = pool.workers
    return worker.process


def test_server_processes_do_not_load_the_engine():
    code = (
        "import os, sys, django; os.environ['DJANGO_SETTINGS_MODULE'] = 'objstore_site.settings';"
        "django.setup(); import objstore_api.s3.application, objstore_api.rest.urls;"
        " print(*sys.modules)"
    )
    loaded = subprocess.run(
        [sys.executable, "-c", code], cwd=REPOSITORY, capture_output=True, text=True, check=True
    ).stdout.split()

    assert "objects.select.running" in loaded
    assert not {"lark", "ijson", "pyarrow", "objects.select.engine"} & set(loaded)


async def test_a_worker_starts_on_first_use_is_reused_and_ends_when_idle(new_pool):
    pool = new_pool()
    assert not pool.workers

    assert await finish(start(pool)) == b"a\n"
    (worker,) = pool.workers
    with fails("ParseUnexpectedToken"):
        await finish(start(pool, sql="SELECT"))
    assert pool.workers == {worker}

    pool.settings = replace(pool.settings, idle_s=0.01)
    await finish(start(pool))
    await until(lambda: worker.process.returncode is not None)
    assert not pool.workers


async def test_queries_wait_their_turn_in_a_bounded_queue(new_pool):
    pool, reader = new_pool(processes=1, queue=1), endless()
    cancelled = metrics.select_queries.value(("cancelled",))
    first, second, third = start(pool, reader, NOTHING), start(pool), start(pool)

    with fails("SlowDown", "Too many"):
        await third.begin()
    process = await busy_process(pool, reader)
    assert isinstance(await first.next(), KeepAlive)
    assert isinstance(await second.next(), KeepAlive)

    await first.close()
    assert await finish(second) == b"a\n"
    await until(lambda: process.returncode is not None)
    assert reader.is_closed
    assert metrics.select_queries.value(("cancelled",)) == cancelled + 1


async def test_the_wait_for_a_worker_has_a_deadline(new_pool):
    pool = new_pool(processes=1, queue_timeout_s=0.01)
    first = start(pool, endless(), NOTHING)

    with fails("SlowDown", "in time"):
        await finish(start(pool))
    await first.close()


async def test_a_client_that_does_not_read_holds_the_scan_back(new_pool):
    pool, reader = new_pool(), endless()
    query, received = start(pool, reader), 0
    while received < 3_000_000:
        event = await query.next()
        received += len(event.data) if isinstance(event, Records) else 0
        await asyncio.sleep(0.01)

        assert reader.position - received < 1_000_000
    await query.close()


async def test_the_time_limit_ends_the_query_and_its_worker(new_pool):
    pool = new_pool(timeout_s=0.5)

    with fails("QueryTimeout"):
        await finish(start(pool, endless(), NOTHING))
    assert not pool.workers


async def test_the_memory_limit_stops_a_parquet_bomb(new_pool):
    column = pa.DictionaryArray.from_arrays([0] * 512, ["x" * 1_000_000])
    file = io.BytesIO()
    pq.write_table(pa.table({"c": column, "n": range(512)}), file)
    pool, data = new_pool(memory_bytes=256 << 20), file.getvalue()

    def count(name):
        sql = f"SELECT COUNT({name}) FROM S3Object"
        return finish(start(pool, Reader(data), sql, ParquetInput()))

    assert await count("n") == b"512\n"
    with fails("QueryMemoryExceeded"):
        await count("c")
    assert not pool.workers


async def test_a_killed_worker_fails_its_query_but_not_the_next(new_pool):
    pool, reader = new_pool(processes=1), endless()
    query = start(pool, reader)
    (await busy_process(pool, reader)).kill()

    with fails("QueryWorkerFailed"):
        await finish(query)
    assert await finish(start(pool)) == b"a\n"

    (idle,) = pool.workers
    idle.process.kill()
    await until(lambda: idle.process.poll() is not None)
    assert await finish(start(pool)) == b"a\n"


async def test_an_object_that_cannot_be_read_fails_the_query(new_pool):
    class Unreadable(Reader):
        async def read(self, start, stop):
            raise NotEnoughShards()

    with fails("NotEnoughShards"):
        await finish(start(new_pool(), Unreadable()))
