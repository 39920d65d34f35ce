"""Celery and redis-py reach the same real Redis from one `REDIS_URL`, or both refuse it."""

import asyncio
import runpy
import socket
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import quote
from uuid import uuid4

import pytest
import redis
from celery import Celery
from kombu.exceptions import OperationalError

from objstore_core.base.config import override
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_site import settings
from objstore_site.embedded import programs
from objstore_site.system.waiting import wait_until
from tests.support.forward_proxy import Authority
from tests.support.local_store import free_ports

PASSWORD = "secret;/@ +%41?#"


@pytest.fixture(scope="module")
def server():
    """A Redis on TCP, TLS and a Unix socket; yields the values for the URL templates."""
    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        port, tls = a.getsockname()[1], b.getsockname()[1]
    with tempfile.TemporaryDirectory() as directory:
        pem, unix = Path(directory, "server.pem"), Path(directory, "redis.sock")
        ca = Authority(Path(directory)).file
        command = [
            programs.redis_server(), "--bind", "127.0.0.1", "--port", str(port), "--save", "",
            "--unixsocket", unix, "--requirepass", PASSWORD, "--tls-port", str(tls),
            "--tls-cert-file", pem, "--tls-key-file", pem, "--tls-auth-clients", "no",
            "--user", "jobs", "on", ">other", "~*", "&*", "+@all",
        ]  # fmt: skip
        with subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL) as process:
            try:
                wait_until(lambda: accepts(tls) and unix.exists(), what="Redis", timeout_s=30)
                pw = quote(PASSWORD, safe="")
                yield {"port": port, "tls": tls, "ca": ca, "unix": unix, "pw": pw}
            finally:
                process.kill()


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def broker_connection(url):
    with override(redis={"url": url}):
        values = runpy.run_path(settings.__file__)
    app = Celery(set_as_current=False, fixups=[])
    app.config_from_object(values, namespace="CELERY")
    return app.connection_for_write()


@pytest.mark.parametrize(
    ("template", "db"),
    [
        ("redis://:{pw}@127.0.0.1:{port}", 0),
        ("redis://:{pw}@127.0.0.1:{port}?db=3", 3),
        ("redis://jobs:other@127.0.0.1:{port}/2?socket_timeout=5&health_check_interval=9", 2),
        ("redis://127.0.0.1:{port}/1?password={pw}&protocol=2&retry_on_timeout=true", 1),
        ("unix://{unix}?password={pw}&db=4&socket_timeout=5&socket_keepalive=true", 4),
        ("unix://jobs:other@{unix}", 0),
        ("rediss://:{pw}@localhost:{tls}/5?ssl_ca_certs={ca}", 5),
        ("rediss://:{pw}@127.0.0.1:{tls}?ssl_ca_certs={ca}&ssl_check_hostname=false", 0),
        ("rediss://:{pw}@127.0.0.1:{tls}?ssl_cert_reqs=CERT_NONE", 0),
    ],
)
async def test_every_client_reaches_the_same_database(server, template, db):
    url, name = template.format(**server), uuid4().hex
    address = RedisAddress.parse(url)

    with broker_connection(url) as connection, connection.SimpleQueue(name) as queue:
        queue.put("job")
        with address.client(timeout_s=30) as client:
            assert client.client_info()["db"] == db
            assert client.llen(f"objstore:{name}") == 1
        async with address.async_client(timeout_s=30) as client:
            assert await client.llen(f"objstore:{name}") == 1
        message = queue.get(timeout=30)
        message.ack()

        assert message.payload == "job"
        assert queue.channel.socket_timeout == (5 if "socket_timeout" in url else 30)
        assert "secret" not in connection.as_uri() + repr(address)


@pytest.mark.parametrize(
    "template",
    ["rediss://:{pw}@localhost:{tls}", "rediss://:{pw}@127.0.0.1:{tls}?ssl_ca_certs={ca}"],
    ids=["unknown authority", "wrong host name"],
)
async def test_every_client_verifies_the_certificate(server, template):
    url = template.format(**server)

    with pytest.raises(OperationalError, match="CERTIFICATE_VERIFY_FAILED"):
        broker_connection(url).ensure_connection(max_retries=0)
    with pytest.raises(redis.ConnectionError, match="CERTIFICATE_VERIFY_FAILED"):
        RedisAddress.parse(url).client(timeout_s=30).ping()
    with pytest.raises(redis.ConnectionError, match="CERTIFICATE_VERIFY_FAILED"):
        await RedisAddress.parse(url).async_client(timeout_s=30).ping()


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("localhost:6379", "redis://HOST"),
        ("redis://:secret/x@localhost", "percent-encode"),
        ("redis://:secret@localhost/jobs", "database number"),
        ("redis://:secret@localhost?db=x", "'db'"),
        ("redis://localhost?socket_timout=5", "'socket_timout' is not supported"),
        ("redis://localhost?socket_timeout=0", "above 0"),
        ("redis://localhost?ssl_ca_certs=ca.pem", "needs rediss://"),
        ("rediss://localhost?ssl_cert_reqs=requried", "required, optional or none"),
        ("unix://run/redis.sock", "ABSOLUTE"),
    ],
)
def test_an_unusable_url_is_refused_without_its_password(url, message):
    with pytest.raises(ConfigurationError, match=message) as caught:
        RedisAddress.parse(url)

    assert "secret" not in str(caught.value)


async def test_every_client_finds_the_primary_through_a_sentinel(server, tmp_path):
    (absent, port), name = free_ports(2), uuid4().hex
    (tmp_path / "sentinel.conf").write_text(
        f'bind 127.0.0.1\nport {port}\nrequirepass "{PASSWORD}"\n'
        f"sentinel monitor jobs 127.0.0.1 {server['port']} 1\n"
        f'sentinel auth-pass jobs "{PASSWORD}"\n'
    )
    url = f"redis+sentinel://:{server['pw']}@127.0.0.1:{absent},127.0.0.1:{port}/jobs/3"
    command = [programs.redis_server(), "sentinel.conf", "--sentinel"]
    sentinel = await asyncio.create_subprocess_exec(*command, cwd=tmp_path)
    try:
        wait_until(lambda: accepts(port), what="Sentinel", timeout_s=30)
        with broker_connection(url) as connection, connection.SimpleQueue(name) as queue:
            queue.put("job")
        with RedisAddress.parse(url).client(timeout_s=30) as client:
            assert (client.client_info()["db"], client.llen(f"objstore:{name}")) == (3, 1)
        async with RedisAddress.parse(url).async_client(timeout_s=30) as client:
            assert await client.llen(f"objstore:{name}") == 1
    finally:
        sentinel.kill()
        await sentinel.wait()


@pytest.mark.parametrize(
    "url",
    ["unix:///r.sock", "unix:///a-b/é_1/r.sock?db=012", "unix:////a/../r", "unix:///a%20b?db=3"],
)
def test_a_socket_url_is_read_as_redis_py_reads_it(url):
    address, expected = RedisAddress.parse(url), redis.connection.parse_url(url)

    assert (address.socket_path, address.db) == (expected["path"], expected.get("db", 0))
