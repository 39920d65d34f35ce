"""Connections wait for the database that the hosts file will name, but not for ever."""

import asyncio
import socket
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from objstore_core.base.config import config
from objstore_core.base.db import failover
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.db.primary import connect_to_first
from objstore_core.base.errors import DatabaseUnavailable


@pytest.fixture
def hosts_file(tmp_path):
    (tmp_path / "hosts").write_text(make_conninfo(host=str(tmp_path)))
    return tmp_path / "hosts"


async def test_a_statement_waits_for_the_next_primary(database, hosts_file):
    settings = replace(config().database, url=database, hosts_file=hosts_file, failover_wait_s=600)
    lanes = Lanes(settings)
    asking = asyncio.create_task(lanes.fetch(MISC, "SELECT 1"))
    done, _ = await asyncio.wait([asking], timeout=3 * failover.RETRY_EVERY_S)
    assert not done
    hosts_file.write_text(make_conninfo(host=conninfo_to_dict(database)["host"]))
    assert await asking == [(1,)]
    await lanes.close()


async def test_a_silent_host_does_not_delay_finding_the_next_primary(database):
    # A socket's path must be short.
    with socket.create_server(("127.0.0.1", 0)) as silent, TemporaryDirectory() as folder:
        port, promoted = silent.getsockname()[1], Path(folder) / "promoted"
        conninfos = [
            make_conninfo(database, host="127.0.0.1", port=port, connect_timeout=3600),
            make_conninfo(database, host=str(promoted)),
        ]
        connecting = asyncio.create_task(connect_to_first(conninfos))
        done, _ = await asyncio.wait([connecting], timeout=2 * failover.RETRY_EVERY_S)
        assert not done
        promoted.symlink_to(conninfo_to_dict(database)["host"])
        connection = await connecting
    assert connection.info.host == str(promoted)
    await connection.close()


async def test_it_fails_once_the_wait_is_over(database, hosts_file):
    settings = replace(config().database, url=database, hosts_file=hosts_file, failover_wait_s=0.3)
    with pytest.raises(DatabaseUnavailable):
        await Lanes(settings).fetch(MISC, "SELECT 1")


def test_the_wait_counts_from_the_start_of_the_outage(monkeypatch):
    outage, times = failover.Outage(), iter([0, 19, 21, 50, 51])
    monkeypatch.setattr(failover, "monotonic", lambda: next(times))
    assert [outage.may_wait(20) for _ in range(4)] == [True, True, False, False]
    outage.end()
    assert outage.may_wait(20)
