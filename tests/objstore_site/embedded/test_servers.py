"""The embedded servers: adopted when they survive, stopped for good, never doubled."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import kombu
import psycopg
import pytest
import redis

from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_site.embedded.postgres import EmbeddedPostgres, create_database, is_alive
from objstore_site.embedded.redis import EmbeddedRedis
from objstore_site.home.directory import Home
from objstore_site.system import privileges
from objstore_site.system.waiting import wait_until

LONG_ENOUGH_S = 120


@pytest.fixture
def place() -> Iterator[Path]:
    # Short, because a socket's path must be.
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        Path(directory).chmod(0o711)
        yield Path(directory)


def _postgres(place: Path) -> EmbeddedPostgres:
    settings = {"shared_buffers": "16MB"}
    return EmbeddedPostgres(
        place / "data", place / "sock", log=place / "postgres.log", settings=settings
    )


def test_data_survive_a_killed_postmaster(place: Path) -> None:
    server = _postgres(place)
    server.start()
    create_database(server.url("postgres"), "objstore")
    with psycopg.connect(server.url(), autocommit=True) as connection:
        connection.execute("create table kept as select 1 as one")

    os.kill(server.process.pid, signal.SIGKILL)
    wait_until(lambda: not is_alive(server.process), what="its end", timeout_s=LONG_ENOUGH_S)
    again = _postgres(place)
    again.start()

    with psycopg.connect(again.url()) as connection:
        assert connection.execute("select one from kept").fetchone() == (1,)
    again.stop()


def test_a_surviving_postmaster_is_adopted(place: Path) -> None:
    first = _postgres(place)
    first.start()

    second = _postgres(place)
    second.start()

    assert second.process.pid == first.process.pid
    second.stop()
    assert first.process.wait(LONG_ENOUGH_S) == 0


def test_a_directory_somebody_broke_is_one_error_not_a_wait(place: Path) -> None:
    server = _postgres(place)
    server.start()
    server.stop()

    # Whichever comes first raises the error: the line in the log, or the server's exit.
    for pattern, cause in (
        ("pg_wal/0*", "could not locate a valid checkpoint record"),
        ("global/pg_control", "could not find the database system"),
    ):
        for file in (place / "data").glob(pattern):
            file.unlink()
        with pytest.raises(DatabaseDamaged, match=cause):
            _postgres(place).start()
    (control := place / "data" / "global" / "pg_control").write_bytes(b"noise!!!" * 1024)
    control.chmod(0o666)
    with pytest.raises(DatabaseDamaged, match="PG_CONTROL_VERSION"):
        _postgres(place).start()


def test_a_surviving_redis_is_adopted(place: Path) -> None:
    first = EmbeddedRedis(place / "redis")
    first.start()

    second = EmbeddedRedis(place / "redis")
    second.start()

    assert second.process.pid == first.process.pid
    with redis.Redis.from_url(second.url()) as client:
        assert client.ping()
    second.stop()
    assert first.process.wait(LONG_ENOUGH_S) == 0


def test_a_failed_start_gives_postgresqls_own_message(place: Path) -> None:
    server = _postgres(place)
    server.initialize(None)
    (place / "postgres.log").write_text('FATAL:  lock file "postmaster.pid" already exists\n')
    rules, settings = place / "data" / "pg_hba.conf", place / "data" / "postgresql.auto.conf"

    settings.write_text("no_such_thing = 1\n")
    with pytest.raises(RuntimeError, match=r"exit code 1: .*no_such_thing.*FATAL"):
        server.start()

    settings.write_text("")
    rules.write_text("local all all reject\n")
    with pytest.raises(RuntimeError, match=r"refuses connections: .*pg_hba.conf rejects"):
        server.start()
    server.stop()


def test_a_lock_file_whose_pid_another_program_has_now_is_disregarded(place: Path) -> None:
    server, account = _postgres(place), privileges.server_account()
    server.initialize(None)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=account and account.uid) as other:
        (place / "data" / "postmaster.pid").write_text(f"{other.pid}\n")
        server.start()
        assert server.postmaster().pid != other.pid
        server.stop()


def test_celery_reaches_a_socket_whose_path_has_a_urls_delimiters(place: Path) -> None:
    home = Home(place / "a b?#%41;&=+'\"é\\@:")
    home.prepare()
    server = EmbeddedRedis(home.sockets() / "redis")
    server.start()
    try:
        with kombu.Connection(RedisAddress.parse(server.url()).broker_url) as connection:
            assert connection.channel().client.ping()
    finally:
        server.stop()
