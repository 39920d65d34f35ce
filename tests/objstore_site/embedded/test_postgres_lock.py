"""PostgreSQL starts whatever a killed server left behind, and never beside a live one."""

import os
import signal
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import psutil
import psycopg
import pytest

from objstore_site.embedded import programs
from objstore_site.embedded.postgres import EmbeddedPostgres, is_alive
from objstore_site.embedded.postgres_lock import DataDirectoryLock
from objstore_site.home import ownership
from objstore_site.home.directory import Home
from objstore_site.locks import is_locked
from objstore_site.server import volume
from objstore_site.system import privileges
from objstore_site.system.waiting import NotInTime
from tests.support.local_store import wait_for


@pytest.fixture(scope="module")
def home():
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        os.chmod(directory, 0o711)
        home = Home(Path(directory))
        home.prepare()
        first = postgres(home)
        first.start()
        first.stop()
        yield home


@pytest.fixture
def server(home):
    server = postgres(home)
    yield server
    server.stop()


def postgres(home):
    settings = {"shared_buffers": "16MB", "fsync": "off"}
    log = home.logs / "postgresql.log"
    return EmbeddedPostgres(home.database, home.run / "postgresql", log=log, settings=settings)


def write_lock_files(server, text):
    for file in (server.data / "postmaster.pid", server.sockets / ".s.PGSQL.5432.lock"):
        file.write_text(text)


@contextmanager
def started_without_lock(server):
    """As Patroni and earlier releases start it."""
    program = programs.postgresql(int((server.data / "PG_VERSION").read_text())) / "postgres"
    become = privileges.becoming(
        privileges.server_account(), [program], at_parents_death=signal.SIGINT
    )
    command = [program, "-D", server.data, "-k", server.sockets, "-h", "", "-B", "16MB"]
    with subprocess.Popen(command, preexec_fn=become, cwd="/", env={}) as process:
        try:
            wait_for(lambda: answers(server), "PostgreSQL")
            yield process
        finally:
            process.send_signal(signal.SIGINT)


def answers(server):
    try:
        psycopg.connect(server.url("postgres")).close()
    except psycopg.OperationalError:
        return False
    return True


@pytest.mark.parametrize("text", ["", "\0" * 80, "{pid}", "-{pid}\n", "{pid}\n\n\n\n\n\n\nready\n"])
def test_stale_lock_files_neither_prevent_a_start_nor_get_a_process_signalled(server, text):
    user = server.data.stat().st_uid
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=user, cwd=server.data) as other:
        write_lock_files(server, text.format(pid=other.pid))
        server.stop()
        server.start()
        assert answers(server)
    assert other.returncode == 0


def test_the_lock_lasts_as_long_as_the_server(server):
    server.start()
    assert is_locked(server.data)
    server.stop()
    wait_for(lambda: not is_locked(server.data), "the lock's release")


@pytest.mark.parametrize("evidence", ["lock", "socket"])
def test_a_server_whose_processes_are_invisible_is_not_doubled(server, evidence):
    if evidence == "lock":
        other = DataDirectoryLock(server.data, server.sockets).acquire()
    else:
        other = socket.create_server(str(server.sockets / ".s.PGSQL.5432"), family=socket.AF_UNIX)
    with other:
        write_lock_files(server, "1\n")
        with pytest.raises(NotInTime, match="another container"):
            server.start(timeout_s=0)
        assert server.process is None
        assert (server.data / "postmaster.pid").read_text() == "1\n"
    server.start()


def test_a_server_that_holds_no_lock_is_left_intact_and_adopted(server):
    lock = DataDirectoryLock(server.data, server.sockets / "elsewhere")
    with started_without_lock(server) as process:
        with psycopg.connect(server.url("postgres")) as connection, lock.acquire() as descriptor:
            assert descriptor is None
            lock.end_orphaned_backends()
            connection.execute("SELECT 1")
        server.start()
        assert server.process.pid == process.pid


def test_a_busy_backend_of_a_killed_postmaster_is_ended_before_the_next_start(server):
    server.start()
    connection = psycopg.connect(server.url("postgres"))
    backend = psutil.Process(connection.info.backend_pid)
    try:
        connection.pgconn.send_query(b"DO $$ BEGIN RAISE WARNING 'looping'; LOOP END LOOP; END $$")
        wait_for(lambda: "looping" in server.log.read_text(), "the loop")
        server.process.kill()
        server.process.wait()
        assert is_locked(server.data)
        server.start()
        assert not is_alive(backend)
    finally:
        connection.close()
        if is_alive(backend):
            backend.kill()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_takes_over_the_database_of_another_users_killed_store(home, server):
    write_lock_files(server, "1\n")
    ownership.give_tree(server.data, privileges.Account(uid=54321, gid=54321))
    volume.prepare(home, [], is_filtered=False)
    server.start()
    assert answers(server)
