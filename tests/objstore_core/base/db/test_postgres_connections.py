"""What every PostgreSQL connection guarantees, against servers and poolers of the tests' own."""

import asyncio
import os
import shutil
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.db.pools import COMMIT, MISC, Lanes
from objstore_core.base.db.standbys import STANDBYS, Standbys, StandbyWaits
from objstore_core.base.errors import ConfigurationError, UnknownOutcome
from objstore_site.addresses import django_database
from objstore_site.embedded.postgres import EmbeddedPostgres, create_database
from objstore_site.processes.safety import refuse_unsafe_database
from tests.support.local_store import wait_for
from tests.support.nodes import eventually

WAITING = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
SHOW = "SELECT current_setting('synchronous_commit'), current_setting('work_mem')"


@pytest.fixture(scope="module")
def server():
    """Its synchronous standby is away, and by default its commits would not wait for it."""
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        place = Path(directory)
        place.chmod(0o711)
        settings = {
            "shared_buffers": "16MB",
            "synchronous_commit": "local",
            "synchronous_standby_names": "away",
        }
        server = EmbeddedPostgres(place / "data", place / "sock", settings=settings)
        server.start()
        try:
            with psycopg.connect(server.url("postgres")) as connection:
                connection.execute("CREATE TABLE note (id int)")
            yield server
        finally:
            server.stop()


def settings_for(url):
    return replace(config().database, url=url)


def start_check(url):
    refuse_unsafe_database(
        replace(config(), database=settings_for(url), s3=replace(config().s3, workers=1))
    )


async def test_all_connections_commit_durably_and_keep_the_options_of_the_url(server):
    options = "&options=-c%20work_mem%3D5MB%20-c%20synchronous_commit%3Dlocal"
    settings = settings_for(server.url("postgres") + options + "&target_session_attrs=any")
    lanes = Lanes(settings)

    assert await lanes.fetch(MISC, SHOW) == [("on", "5MB")]
    with (
        conninfo.connect(settings, "test") as plain,
        psycopg.connect(settings.url, **django_database(settings)["OPTIONS"]) as django,
    ):
        for connection in (plain, django):
            assert connection.execute(SHOW).fetchone() == ("on", "5MB")
            used = connection.info.get_parameters()
            assert used["target_session_attrs"] == "read-write"
            assert {"connect_timeout", "tcp_user_timeout"} <= used.keys()
    await lanes.close()


def test_the_start_check_reports_the_true_guarantee(server, caplog):
    start_check(server.url("postgres"))

    assert "Writes fail: PostgreSQL requires 1 synchronous standby and has 0" in caplog.text
    assert "synchronous_commit is local; objstore commits with on" in caplog.text


@pytest.mark.parametrize(
    ("names", "connected", "confirmed", "blocked"),
    [
        ("", 0, 0, False),
        ("a, b", 1, 1, False),
        ("ANY 1 (a, b)", 2, 1, False),
        ("first 2 (a,b,c)", 1, 1, True),
        ("2(a,b)", 2, 2, False),
        ("*", None, 0, False),
    ],
)
def test_only_standbys_that_commits_wait_for_are_counted(names, connected, confirmed, blocked):
    standbys = Standbys(names, connected)

    assert (standbys.confirmed, standbys.blocks_writes) == (confirmed, blocked)


async def test_commits_without_their_standby_fail_while_reads_continue(server):
    settings = settings_for(server.url("postgres"))
    lanes = Lanes(settings, misc=1)

    def blocking_write():
        with conninfo.connect(settings, "test") as connection:
            connection.execute("INSERT INTO note VALUES (1)")

    writes = asyncio.gather(
        lanes.call(COMMIT, b"INSERT INTO note VALUES (2)", []),
        lanes.fetch(MISC, "INSERT INTO note VALUES (3)", writes=True),
        asyncio.to_thread(blocking_write),
        return_exceptions=True,
    )
    await eventually(lambda: lanes.fetch("lookup", WAITING), [(3,)])
    assert await lanes.fetch(MISC, STANDBYS) == [("away", 0)]

    await StandbyWaits(lanes, max_wait_s=0).end_overdue()

    expected = (UnknownOutcome, UnknownOutcome, psycopg.OperationalError)
    assert all(map(isinstance, await writes, expected))
    await eventually(lambda: lanes.fetch(MISC, WAITING), [(0,)])
    await lanes.close()


async def test_a_commit_that_times_out_leaves_no_backend_behind(server):
    lanes = Lanes(replace(settings_for(server.url("postgres")), answer_timeout_s=2))

    with pytest.raises(UnknownOutcome):
        await lanes.call(COMMIT, b"INSERT INTO note VALUES (4)", [])

    await eventually(lambda: lanes.fetch(MISC, WAITING), [(0,)])
    await lanes.close()


def test_a_server_that_denies_a_function_of_the_journal_is_refused(server):
    create_database(server.url("postgres"), "restricted")
    with psycopg.connect(server.url("restricted")) as owner:
        owner.execute("CREATE ROLE limited LOGIN")
        owner.execute("REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC")

    with pytest.raises(ConfigurationError, match=r"may not call pg_control_system\(\)"):
        start_check(server.url("restricted") + "&user=limited")


@contextmanager
def pgbouncer(server, mode, ignored):
    program = shutil.which("pgbouncer", path=os.environ["PATH"] + ":/usr/sbin")
    if program is None:
        pytest.skip("pgbouncer is not installed")
    socket = server.sockets / ".s.PGSQL.6432"
    socket.unlink(missing_ok=True)
    ini = server.sockets / "pgbouncer.ini"
    ini.write_text(
        f"[databases]\npostgres = host={server.sockets} user=objstore\n"
        f"[pgbouncer]\nunix_socket_dir = {server.sockets}\nauth_type = any\n"
        f"pool_mode = {mode}\nignore_startup_parameters = {ignored}\n"
    )
    with subprocess.Popen([program, ini], user=server.sockets.stat().st_uid) as process:
        try:
            wait_for(socket.exists, "pgbouncer")
            yield server.url("postgres") + "&port=6432"
        finally:
            process.kill()


@pytest.mark.parametrize("ignored", ["options", "extra_float_digits"])
def test_a_transaction_pooler_is_refused(server, ignored):
    with pgbouncer(server, "transaction", ignored) as url:
        with pytest.raises(ConfigurationError, match="PgBouncer in transaction mode"):
            start_check(url)


async def test_commits_through_a_session_pooler_are_durable(server):
    with pgbouncer(server, "session", "options") as url:
        start_check(url)
        lanes = Lanes(settings_for(url))

        assert await lanes.fetch(MISC, "SHOW synchronous_commit") == [("on",)]
        await lanes.close()


async def test_a_silent_host_does_not_delay_the_connection_to_the_primary(server):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        given = conninfo_to_dict(server.url("postgres"))
        url = make_conninfo(
            server.url("postgres"),
            host=f"127.0.0.1,{given['host']}",
            port=f"{silent.getsockname()[1]},{given.get('port', 5432)}",
            connect_timeout=3600,
        )
        lanes = Lanes(settings_for(url))

        assert await asyncio.wait_for(lanes.fetch(MISC, "SELECT 1"), 60) == [(1,)]
        await lanes.close()
