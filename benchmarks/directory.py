"""`python -m benchmarks.directory`: the directory with 50 cells and a million buckets.

The directory and one other cell are real stores. The rest are simulated in this process: each has
a cell port, reports every second and pulls every change, but stores nothing. The names of their
buckets are inserted by SQL.
"""

import argparse
import asyncio
import os
import statistics
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from importlib import import_module
from typing import Any

import django
import orjson
import psycopg

from benchmarks import processes
from benchmarks.cells import joined_pair
from benchmarks.client import Signer, once
from objstore_core.base.errors import CellUnavailable
from tests.support.local_store import LocalStore, wait_for

_FILL = """
INSERT INTO namespace_bucket
    (name, id, tenant_id, region, created, cell, standby, failed_from, epoch, state)
SELECT 'bucket-' || md5(n::text), gen_random_uuid(), md5((n %% 10000)::text)::uuid, 'far-1', now(),
       'cell-' || n %% %(cells)s, 'cell-' || (n + 1) %% %(cells)s, '', 0, 'active'
FROM generate_series(1, %(buckets)s) n
"""
_ADD_CELL = """
INSERT INTO namespace_cell (name, region, addresses, accepts_buckets, default_standby)
VALUES (%s, 'far-1', %s, true, '')
"""
_REPORT = {"fill": 0.5, "versions": 10**9, "bytes": 10**15, "standby_lag_s": 1, "incarnation": ""}


class SimulatedCell:
    def __init__(self, name: str, here: Any) -> None:
        self.name, self._here, self._lock = name, here, asyncio.Lock()
        self.state = {"term": here.term, "directory": here.directory, "origin": "", "position": 0}

    async def report_every_second(self) -> None:
        while True:
            with suppress(CellUnavailable):
                await self.pull(_REPORT)
            await asyncio.sleep(1)

    async def pull(self, report: dict[str, Any] | None) -> None:
        async with self._lock:
            answer = await import_module("objstore_features.namespace.transport.calls").acall(
                self._here,
                self._here.directory,
                "pull_changes",
                timeout_s=600,
                cell=self.name,
                report=report,
                **self.state,
            )
            self.state = {name: answer[name] for name in self.state}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                if head.startswith(b"GET"):
                    writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
                    continue
                await reader.readexactly(int(head.split(b"content-length: ")[1].split()[0]))
                if b"catch_up" in head:
                    with suppress(CellUnavailable):
                        await self.pull(None)
                body = orjson.dumps(self.state)
                writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(body), body))
        except asyncio.IncompleteReadError, OSError, asyncio.CancelledError:
            writer.close()


async def show_time(title: str, work: Callable[[int], Awaitable[object]], times: int) -> None:
    took = []
    for number in range(times):
        began = time.perf_counter()
        await work(number)
        took.append(1000 * (time.perf_counter() - began))
    print(f"{title}: median {statistics.median(took):.0f} ms, longest {max(took):.0f}", flush=True)


def fill(directory: LocalStore, cells: int, buckets: int) -> None:
    with psycopg.connect(directory.database_url) as connection:
        # Neither the directory's log nor the journal needs these rows.
        connection.execute("SET session_replication_role = replica")
        connection.execute(_FILL, {"cells": cells, "buckets": buckets})
        connection.commit()
        connection.autocommit = True
        connection.execute("VACUUM ANALYZE namespace_bucket")
        size = connection.execute("SELECT pg_total_relation_size('namespace_bucket')").fetchall()
    print(f"{buckets:,} names take {size[0][0] >> 20} MiB in each cell's database", flush=True)


def show_copy_rate(cell: LocalStore) -> None:
    """How fast a cell that joins copies the names."""
    with psycopg.connect(cell.database_url, autocommit=True) as connection:

        def count() -> int:
            return connection.execute("SELECT count(*) FROM namespace_bucket").fetchall()[0][0]

        before = count()
        while count() == before:
            # An origin that the directory does not know makes the cell compare its whole copy.
            connection.execute("UPDATE namespace_state SET origin = 'lost'")
            time.sleep(2)
        before, began = count(), time.perf_counter()
        time.sleep(20)
        print(f"A cell copies {(count() - before) / (time.perf_counter() - began):.0f} names/s")


async def add_cells(directory: LocalStore, here: Any, cells: list[SimulatedCell]) -> list[Any]:
    """Their servers and tasks, which run for as long as they are referenced."""
    context = import_module("objstore_features.namespace.transport.trust").server_context(here)
    running: list[Any] = []
    with psycopg.connect(directory.database_url, autocommit=True) as connection:
        for cell in cells:
            server = await asyncio.start_server(cell.serve, "127.0.0.1", 0, ssl=context)
            address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
            connection.execute(_ADD_CELL, (cell.name, orjson.dumps([address]).decode()))
            running += [server, asyncio.create_task(cell.report_every_second())]
            await asyncio.sleep(1 / len(cells))
    return running


async def measure(east: LocalStore, here: Any, cells: int) -> None:
    simulated = [SimulatedCell(f"cell-{number}", here) for number in range(cells)]
    running = await add_cells(east, here, simulated)
    await asyncio.sleep(5)
    before = processes.cpu_by_role(east.home)
    await asyncio.sleep(20)
    used = processes.cpu_by_role(east.home) - before
    print(f"Serving the reports takes {(used['cell'] + used['postgres']) / 20:.2f} of a core")

    signer, (url, session) = Signer(east.access), east.console()
    keys: list[str] = []

    async def rest(method: str, path: str, **options: Any) -> Any:
        answer = await asyncio.to_thread(session.request, method, f"{url}/api/v1/{path}", **options)
        answer.raise_for_status()
        if behind := answer.headers.get("X-Objstore-Cells-Behind"):
            print(f"{len(behind.split())} cells were behind after {method} {path}")
        return answer.json() if answer.content else None

    async def create_key(_: int) -> None:
        keys.append((await rest("POST", "access-keys", json={}))["access_key"])

    await show_time("CreateBucket", lambda n: once(signer, "PUT", f"/new-{n}"), 10)
    await show_time("Creating a key", create_key, 10)
    await show_time("Revoking a key", lambda n: rest("DELETE", f"access-keys/{keys[n]}"), 10)
    await show_time("ListBuckets", lambda _: once(signer, "GET", "/"), 50)
    await show_time("An unknown name", lambda n: once(signer, "GET", f"/no-{n}", ok=(404,)), 50)
    await show_time("The status", lambda _: rest("GET", "namespace"), 5)

    async def fail_over(_: int) -> None:
        before = max(cell.state["position"] for cell in simulated)
        await rest("POST", "namespace/cells/cell-0/failover")
        await asyncio.to_thread(
            wait_for, lambda: all(cell.state["position"] > before for cell in simulated), "them"
        )

    await show_time("Until all simulated cells know of a cell's failover", fail_over, 1)
    for one in running[1::2]:
        one.cancel()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cells", type=int, default=50)
    parser.add_argument("--buckets", type=int, default=1_000_000)
    options = parser.parse_args()
    with joined_pair() as (east, west):
        os.environ |= {"OBJSTORE_HOME": str(east.home), "DATABASE_URL": east.database_url}
        os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
        django.setup()
        here = import_module("objstore_features.namespace.membership").require()
        fill(east, options.cells - 2, options.buckets)
        asyncio.run(measure(east, here, options.cells - 2))
        show_copy_rate(west)


if __name__ == "__main__":
    main()
