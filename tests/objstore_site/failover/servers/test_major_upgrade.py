"""A stopped store's database moves to a later major release, and the former one is kept."""

import os
import subprocess
import sys

import psycopg
import pytest

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_site.embedded import postgres_upgrade, programs
from objstore_site.embedded.postgres import EmbeddedPostgres, create_database
from objstore_site.home.directory import Home
from objstore_site.hosts.postgres_upgrade import upgrade
from objstore_site.system.complaint import Complaint
from objstore_site.system.installation import REPOSITORY
from tests.support.postgres_servers import crash, fetch_major

OLD, NEW = programs.POSTGRESQL - 1, programs.POSTGRESQL


def test_a_linked_database_that_crashed_is_upgraded_with_its_rows(root):
    fetch_major(OLD)
    config, home = Config.from_env({"OBJSTORE_HOME": str(root / "home")}), Home(root / "home")
    home.prepare()
    home.database_entry.symlink_to(root / "ssd")
    server = EmbeddedPostgres(home.database, home.run / "postgresql")
    server.initialize(OLD)
    server.start()
    try:
        create_database(server.url("postgres"), "objstore")
        with psycopg.connect(server.url()) as connection:
            connection.execute("CREATE TABLE t AS SELECT generate_series(1, 1000) AS n")
        with pytest.raises(InvalidRequest, match="Give a later one"):
            upgrade(config, OLD, print)
        crash(server)

        former = upgrade(config, NEW, print)

        server.start()
        with psycopg.connect(server.url()) as connection:
            assert connection.info.server_version // 10_000 == NEW
            assert connection.execute("SELECT sum(n) FROM t").fetchone() == (500500,)
    finally:
        server.stop()
    assert (former / "PG_VERSION").read_text() == f"{OLD}\n"
    assert {one.name for one in root.iterdir()} == {"home", "ssd", former.name}


def test_a_schema_that_the_new_server_refuses_is_reported_and_changes_nothing(root):
    home = Home(root / "home")
    home.prepare()
    server = EmbeddedPostgres(home.database, home.run / "postgresql")
    server.initialize(NEW)
    server.start()
    try:
        create_database(server.url("postgres"), "objstore")
        with psycopg.connect(server.url()) as connection:
            connection.execute("CREATE TABLE t (n integer)")
            connection.execute(
                "UPDATE pg_attribute SET attoptions = '{from_a_later_release=1}'"
                " WHERE attrelid = 't'::regclass AND attname = 'n'"
            )
    finally:
        server.stop()
    before = set(home.path.iterdir())

    with pytest.raises(Complaint, match=r'parameter "from_a_later_release"\n.*later minor'):
        postgres_upgrade.build(home.database, NEW, server.sockets, root / "log", print)

    assert set(home.path.iterdir()) == before


def test_the_command_needs_no_running_store(root):
    (data := Home(root).database).mkdir()
    (data / "PG_VERSION").write_text(f"{NEW}\n")
    command = ["-m", "objstore_site.manage", "cluster", "upgrade-postgresql", f"--major={NEW}"]

    done = subprocess.run(
        [sys.executable, *command],
        env={"PATH": os.environ["PATH"], "OBJSTORE_HOME": str(root)},
        cwd=REPOSITORY,
        capture_output=True,
        text=True,
        check=False,
    )

    assert f"The database has version {NEW}. Give a later one." in done.stderr
