"""What is confirmed without a change has reached a synchronous standby, too."""

from __future__ import annotations

import tempfile
import threading
from pathlib import Path

import psycopg

from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.system.waiting import wait_until
from tests.support.repository import REPOSITORY

STANDBY = REPOSITORY / "objects" / "sql" / "standby.sql"
WAITING = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
NAMES = "ALTER SYSTEM SET synchronous_standby_names = '{}'"


def test_confirming_waits_for_the_standby_as_a_change_does() -> None:
    """On a server of its own: the setting is for all of it."""
    # A socket's path must be short.
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        place = Path(directory)
        place.chmod(0o711)
        settings = {"shared_buffers": "16MB", "max_wal_senders": "2"}
        server = EmbeddedPostgres(place / "data", place / "sock", settings=settings)
        server.start()
        try:
            confirms_at_once_and_waits(server.url("postgres"))
        finally:
            server.stop()


def confirms_at_once_and_waits(url: str) -> None:
    with psycopg.connect(url, autocommit=True) as operator:

        def have_standbys(names: str) -> None:
            operator.execute(NAMES.format(names))
            operator.execute("SELECT pg_reload_conf()")
            shown = "SHOW synchronous_standby_names"
            wait_until(
                lambda: operator.execute(shown).fetchone() == (names,),
                what="the setting",
                timeout_s=30,
            )

        operator.execute(STANDBY.read_text())
        confirm(url)  # there is none: nobody waits

        have_standbys("nobody")
        confirming = threading.Thread(target=confirm, args=(url,))
        confirming.start()
        wait_until(
            lambda: operator.execute(WAITING).fetchone() == (1,),
            what="the wait",
            timeout_s=30,
        )
        assert confirming.is_alive()

        have_standbys("")
        confirming.join(30)
        assert not confirming.is_alive()


def confirm(url: str) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("SELECT reach_standby()")
