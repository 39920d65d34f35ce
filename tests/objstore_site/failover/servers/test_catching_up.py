"""A primary knows whether its remaining standby has the commits that another one confirmed."""

import subprocess
from contextlib import ExitStack

from objstore_site.embedded.postgres import USER, EmbeddedPostgres
from objstore_site.failover.database import LocalDatabase
from tests.support.local_store import wait_for
from tests.support.postgres_servers import execute

SYNCHRONOUS = """
SELECT string_agg(application_name, ', ' ORDER BY application_name) FROM pg_stat_replication
 WHERE sync_state = 'quorum' AND state = 'streaming'
"""
IS_BEHIND = "SELECT bool_or(replay_lsn < pg_current_wal_flush_lsn()) FROM pg_stat_replication"


def copy_as_standby(site, root, name):
    data = root / name
    subprocess.run(["cp", "-a", site.home.database, data], check=True)
    (data / "standby.signal").touch()
    login = f"user={USER} password={site.membership.password}"
    source = f"host={site.membership.address} {login} application_name={name}"
    settings = {"shared_buffers": "16MB", "primary_conninfo": source}
    return EmbeddedPostgres(data, root / f"{name}.s", log=root / f"{name}.log", settings=settings)


def require_any_of(server, names):
    setting = f"ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 ({names})'"
    execute(server, setting, "SELECT pg_reload_conf()")
    wait_for(lambda: execute(server, SYNCHRONOUS) == names, names)


async def test_a_standby_must_catch_up_after_another_has_left(root, site, server):
    server.stop()
    slow, fast = (copy_as_standby(site, root, name) for name in "bc")
    server.start()
    database = LocalDatabase(site.postgres_sockets)

    async def is_catching_up():
        standbys = (await database.state()).standbys
        return next(one.is_catching_up for one in standbys if one.name == "b")

    with ExitStack() as running:
        for standby in (slow, fast):
            standby.start()
            running.callback(standby.stop)
        require_any_of(server, "b, c")
        await database.state()
        wait_for(lambda: not execute(server, IS_BEHIND), "the standbys")
        execute(slow, "SELECT pg_wal_replay_pause()")
        wait_for(lambda: execute(slow, "SELECT pg_get_wal_replay_pause_state()") == "paused", "b")
        execute(server, "CREATE TABLE t ()")
        assert not await is_catching_up()

        require_any_of(server, "b")
        assert await is_catching_up()
        assert await is_catching_up()

        execute(slow, "SELECT pg_wal_replay_resume()")
        wait_for(lambda: not execute(server, IS_BEHIND), "the standbys")
        assert not await is_catching_up()
