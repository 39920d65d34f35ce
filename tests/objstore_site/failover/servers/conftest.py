"""A member's home with a real PostgreSQL, but without Patroni or etcd."""

import pytest

from objstore_core.base.config import Config
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover import data_directory
from objstore_site.failover.site import Site
from objstore_site.hosts import joining
from tests.support.directories import store_directory
from tests.support.hosts import loopback_network
from tests.support.postgres_servers import execute


@pytest.fixture
def root():
    with store_directory() as path:
        yield path


@pytest.fixture
def site(root):
    config = Config.from_env({"OBJSTORE_HOME": str(root / "home")})
    joining.init(config, f"{loopback_network()}.1", "a")
    made = Site.of(config)
    data_directory.assign(made, 0)
    return made


@pytest.fixture
def server(site):
    made = EmbeddedPostgres(
        site.home.database,
        site.postgres_sockets,
        log=site.home.logs / "postgresql.log",
        settings={"shared_buffers": "16MB", "autovacuum": "off"},
        shared=site.membership,
    )
    made.start()
    yield made
    made.stop()


@pytest.fixture
def primary(server):
    """Like a member's, it takes connections to every database from the network."""
    with (server.data / "cluster_hba.conf").open("a") as rules:
        rules.write("host all objstore all scram-sha-256\n")
    execute(server, "SELECT pg_reload_conf()")
    return server
