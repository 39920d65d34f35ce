"""Traffic inside a cluster or between cells never uses a proxy, whatever the environment says."""

import asyncio
import shutil
import subprocess
from contextlib import suppress
from types import SimpleNamespace

import pytest
import yaml

from objstore_core.base.config import config, override
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import peers
from objstore_features.namespace.transport.pool import Pool
from objstore_site.failover import __main__ as agent
from objstore_site.failover import certificates, client, etcd
from objstore_site.failover.program import Program
from objstore_site.home.membership import Membership
from objstore_site.hosts import joining
from objstore_site.processes.readiness import probe_gateway
from storage_nodes.journal.rebuild.remote import RemoteHost
from storage_nodes.stores.http import HttpNode
from tests.support.forward_proxy import PROXY_VARIABLES, running_proxy, running_service
from tests.support.repository import REPOSITORY

SECRET = bytes(32)
SITE = SimpleNamespace(
    membership=Membership(address="127.0.0.1", zone="a", password="password"), rotation=None
)


async def node(service):
    other = HttpNode(service.url, secret=SECRET, timeout_s=30)
    try:
        await other.ask("GET", "/drives", operation="drives", subject="node")
    finally:
        await other.close()


async def agent_session(service):
    """An agent reaches the other agents and its Patroni with it."""
    async with agent._client_session(SITE) as session:
        await session.get(service.url)


async def etcd_member(service):
    with pytest.MonkeyPatch.context() as patch, suppress(etcd.EtcdError):
        patch.setattr(etcd, "ETCD_CLIENT_PORT", service.server_port)
        async with agent._client_session(SITE) as session:
            members = etcd.Etcd(session)
            members.use(["service.test"])
            await members.read("key")


async def agent_from_a_command(service):
    client.Agents(SITE)._post(SimpleNamespace(name="host"), service.url, None, 30)


async def rebuild(service):
    with RemoteHost(service.url, SECRET).request("drives"):
        pass


async def invitation(service):
    joining._fetch(SECRET, service.url)


async def readiness(service):
    with override(s3={"host": "service.test", "port": service.server_port}):
        probe_gateway(config(), 30)


async def metrics_peer(service):
    peers._fetch(("service.test", service.server_port))


async def cell(service):
    authority = certificates.authority_pem(SITE.membership)
    with suppress(ConnectionError):
        await Pool("east", (f"service.test:{service.server_port}",), authority, b"")._connect()


@pytest.fixture
def proxy(monkeypatch):
    with running_proxy() as running:
        for name in PROXY_VARIABLES:
            if name.lower() != "no_proxy":
                monkeypatch.setenv(name, running.setting.replace("proxy.test", "127.0.0.1"))
        yield running


@pytest.mark.parametrize(
    "connect",
    [
        *(node, agent_session, etcd_member, agent_from_a_command, rebuild, invitation),
        *(readiness, metrics_peer, cell),
    ],
)
def test_a_client_connects_directly(connect, proxy):
    # The service is not the server that the client expects, so only the route counts.
    with running_service() as service, suppress(StoreError):
        asyncio.run(connect(service))

    assert proxy.connections == 0
    assert service.connections > 0


def test_etcd_and_patroni_do_not_inherit_the_variables(proxy, tmp_path):
    log = tmp_path / "log"

    assert Program(home=tmp_path).start(["env"], log).wait(60) == 0

    assert "PATH=" in log.read_text()
    assert "_proxy=" not in log.read_text().lower()


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
def test_the_health_check_of_compose_connects_directly(proxy):
    services = yaml.safe_load((REPOSITORY / "docker-compose.yml").read_text())["services"]
    _, *command, url = services["gateway"]["healthcheck"]["test"]

    with running_service() as service:
        url = url.replace(":9000/", f":{service.server_port}/")
        subprocess.run([*command, url], check=True)

    assert (proxy.connections, service.connections) == (0, 1)
