"""conda-forge's Trino, as one process on loopback."""

import os
import subprocess
from contextlib import contextmanager, suppress

import pytest
import requests

from objstore_site.embedded import programs
from tests.clients.installed import TRINO, TRINO_PACKAGES
from tests.support.local_store import free_ports, wait_for

SERVER = TRINO / "opt" / "trino-server"
ICEBERG_PLUGIN = SERVER / "plugin" / "iceberg"
JAVA = (TRINO / "bin" / "java", "-Xmx2G", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
JAVAC = TRINO / "bin" / "javac"

needs_trino = pytest.mark.skipif(
    not programs.are_fetched(TRINO, TRINO_PACKAGES),
    reason="NOT TESTED: `make clients` installs Trino",
)


class QueryError(Exception):
    """Trino's message."""


class Trino:
    def __init__(self, url):
        self._url = url

    def __call__(self, statement):
        """The statement's rows."""
        options = {"headers": {"X-Trino-User": "test", "X-Trino-Catalog": "lake"}, "timeout": 300}
        page, rows = requests.post(f"{self._url}/v1/statement", statement, **options).json(), []
        while "nextUri" in page:
            page = requests.get(page["nextUri"], **options).json()
            rows += page.get("data", ())
        if "error" in page:
            raise QueryError(page["error"]["message"])
        return rows

    def is_ready(self):
        with suppress(QueryError):
            return bool(self("SELECT 1 FROM system.runtime.nodes WHERE state = 'active'"))
        return False


@contextmanager
def running_trino(directory, lake_properties):
    """A server whose only catalog is `lake`."""
    [port], log = free_ports(1), directory / "log"
    for name in ("etc/catalog", "plugin"):
        (directory / name).mkdir(parents=True)
    (directory / "plugin/iceberg").symlink_to(ICEBERG_PLUGIN)
    (directory / "etc/catalog/lake.properties").write_text(lake_properties)
    settings = {
        "node.environment": "test",
        "node.bind-ip": "127.0.0.1",
        "node.internal-address": "127.0.0.1",
        "http-server.http.port": port,
        "discovery.uri": f"http://127.0.0.1:{port}",
        "file.encoding": "UTF-8",
        "jdk.attach.allowAttachSelf": "true",
    }
    options = [f"-D{name}={value}" for name, value in settings.items()]
    with log.open("w") as output:
        process = subprocess.Popen(
            [*JAVA, *options, "-cp", f"{SERVER}/lib/*", "io.trino.server.TrinoServer"],
            cwd=directory,
            env={"PATH": os.environ["PATH"], "AWS_EC2_METADATA_DISABLED": "true"},
            stdout=output,
            stderr=subprocess.STDOUT,
        )
    trino = Trino(settings["discovery.uri"])

    def has_started():
        assert process.poll() is None, log.read_text()[-3000:]
        return "SERVER STARTED" in log.read_text() and trino.is_ready()

    try:
        wait_for(has_started, "Trino's start", within_s=600)
        yield trino
    finally:
        process.kill()
        process.wait()
