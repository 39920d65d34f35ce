"""Finds the primary among the hosts of a connection string."""

from __future__ import annotations

import asyncio
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from objstore_core.base.db.failover import RETRY_EVERY_S

Connection = psycopg.AsyncConnection[tuple[Any, ...]]


def split_hosts(conninfo: str) -> list[str]:
    """One connection string for each host. Lists that do not match are left for libpq to refuse."""
    given = conninfo_to_dict(conninfo)
    lists = {
        name: str(given[name]).split(",") for name in ("host", "hostaddr", "port") if name in given
    }
    count = max(len(lists.get("host", ())), len(lists.get("hostaddr", ())))
    if len(lists.get("port", ())) == 1:
        del lists["port"]
    if count < 2 or any(len(values) != count for values in lists.values()):
        return [conninfo]
    return [
        make_conninfo(conninfo, **{name: values[index] for name, values in lists.items()})
        for index in range(count)
    ]


async def connect_to_first(conninfos: list[str]) -> Connection:
    """The first connection that succeeds; `target_session_attrs` makes standbys fail.

    libpq tries hosts in turn, so one that is cut off would cost every new connection a time-out.
    While such a host is silent, those that failed are tried again, since one may be promoted.
    """
    failures: dict[str, str] = {}

    async def connect(conninfo: str) -> Connection:
        while True:
            try:
                return await psycopg.AsyncConnection.connect(conninfo, autocommit=True)
            except psycopg.OperationalError as error:
                failures[conninfo] = str(error)
            if failures.keys() >= set(conninfos):
                raise psycopg.OperationalError("\n".join(failures.values()))
            await asyncio.sleep(RETRY_EVERY_S)

    attempts = [asyncio.create_task(connect(each)) for each in conninfos]
    chosen: Connection | None = None
    try:
        done, _ = await asyncio.wait(attempts, return_when=asyncio.FIRST_COMPLETED)
        chosen = min(done, key=lambda task: task.exception() is not None).result()
        return chosen
    finally:
        for task in attempts:
            if task.cancel() or task.cancelled() or task.exception():
                continue
            if task.result() is not chosen:
                await task.result().close()
