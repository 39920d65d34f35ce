"""A busy backend outlives a killed postmaster, and would keep Patroni from starting another."""

from contextlib import closing
from types import SimpleNamespace

import psutil
import psycopg

from objstore_site.embedded.postgres import EmbeddedPostgres, is_alive
from objstore_site.failover import data_directory
from objstore_site.home.directory import Home
from tests.support.local_store import wait_for

LOOP = b"DO $$ BEGIN RAISE WARNING 'looping'; LOOP END LOOP; END $$"


def test_backends_are_ended_before_patroni_starts_only_if_they_are_orphans(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("home"))  # short enough for sockets
    site = SimpleNamespace(home=home, postgres_sockets=home.run)
    server = EmbeddedPostgres(home.database, home.run, log=home.path / "log")
    server.start()
    with closing(psycopg.connect(server.url("postgres"))) as connection:
        backend = psutil.Process(connection.info.backend_pid)
        try:
            data_directory.make_ready_to_start(site)
            connection.pgconn.send_query(LOOP)
            wait_for(lambda: "looping" in server.log.read_text(), "the loop")
            server.process.kill()
            server.process.wait()

            data_directory.make_ready_to_start(site)

            wait_for(lambda: not is_alive(backend), "the backend to end")
        finally:
            if is_alive(backend):
                backend.kill()
            server.stop()
