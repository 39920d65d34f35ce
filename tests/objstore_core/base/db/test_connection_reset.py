"""A database connection that is reset behind its last message fails without a time-out."""

import asyncio
import os
import select
import signal

import psutil
import psycopg
import pytest
import uvloop

from objstore_core.base.db.prepared import Prepared
from tests.support.nodes import wait_until


def test_a_reset_is_noticed_under_uvloop(module_database):
    async def run():
        async with await psycopg.AsyncConnection.connect(
            module_database, autocommit=True
        ) as connection:
            backend = connection.info.backend_pid
            for state, number in (
                (psutil.STATUS_SLEEPING, 0),
                (psutil.STATUS_STOPPED, signal.SIGSTOP),
            ):
                os.kill(backend, number)
                wait_until(lambda state=state: psutil.Process(backend).status() == state)
            query = asyncio.create_task(Prepared(connection).run(b"SELECT 1", [], 20))
            await asyncio.sleep(0.01)
            # It exits with the query unread, and the loop runs again only after that.
            os.kill(backend, signal.SIGTERM)
            os.kill(backend, signal.SIGCONT)
            closed = select.poll()
            closed.register(connection.fileno(), select.POLLHUP)
            closed.poll(60_000)
            await query

    with pytest.raises(psycopg.OperationalError):
        uvloop.run(run())
