"""Statements and faults for a test's own `EmbeddedPostgres`."""

import signal
from unittest.mock import patch

import psycopg

from objstore_site.embedded import programs
from tests.support.local_store import wait_for


def execute(server, *statements):
    """Returns the first value of the last statement, if it has one."""
    with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
        for statement in statements:
            cursor = connection.execute(statement)
        return cursor.fetchone()[0] if cursor.description else None


def crash(server):
    server.process.send_signal(signal.SIGQUIT)
    server.process.wait(120)
    server.process = None


def start_and_promote(server):
    """What Patroni does at each start of a primary."""
    (server.data / "standby.signal").touch()
    server.start()
    execute(server, "SELECT pg_promote(false)")
    wait_for(lambda: not execute(server, "SELECT pg_is_in_recovery()"), "the promotion")


def fetch_major(major):
    """Make the stores of this environment use conda-forge's build of an older PostgreSQL.

    The machine's build may be from a later round of minor releases than the fetched server,
    which then refuses its schema.
    """
    programs.postgresql.cache_clear()
    with patch.object(programs, "_machines_postgresql", dict):
        programs.postgresql(major)
