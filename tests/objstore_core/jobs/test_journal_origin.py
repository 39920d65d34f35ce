"""What tells one history of the database from another, on a server of its own."""

from __future__ import annotations

import tempfile
from pathlib import Path

import psycopg

from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.system.waiting import wait_until
from tests.support.repository import REPOSITORY

SQL = REPOSITORY / "objstore_core" / "jobs" / "sql"


def origin(server: EmbeddedPostgres) -> str:
    with psycopg.connect(server.url("postgres")) as connection:
        [found] = connection.execute("SELECT journal_origin()").fetchone() or ("",)
    return str(found)


def test_a_promoted_standby_is_another_origin_at_once() -> None:
    # A socket's path must be short.
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        place = Path(directory)
        place.chmod(0o711)
        settings = {"shared_buffers": "16MB"}
        server = EmbeddedPostgres(place / "data", place / "sock", settings=settings)
        server.start()
        try:
            with psycopg.connect(server.url("postgres")) as connection:
                for name in ("once/journal.sql", "journal.sql"):
                    connection.execute((SQL / name).read_text())
            first = origin(server)
            server.stop()
            server.start()
            assert origin(server) == first

            server.stop()
            (server.data / "standby.signal").touch()
            server.start()
            with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
                connection.execute("SELECT pg_promote()")
            wait_until(lambda: not standby(server), what="the promotion", timeout_s=120)

            assert origin(server) == first.replace("/1", "/2")
        finally:
            server.stop()


def standby(server: EmbeddedPostgres) -> bool:
    with psycopg.connect(server.url("postgres")) as connection:
        return connection.execute("SELECT pg_is_in_recovery()").fetchone() == (True,)
