"""Install MinIO, SeaweedFS and Garage from conda-forge and run them on loopback."""

from __future__ import annotations

import argparse
import asyncio
import json
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from benchmarks.client import Access, Fault, Signer, once
from objstore_site.embedded import programs
from tests.support.local_store import free_ports

INSTALLED = programs.FETCHED.with_name("peers")
START_TIMEOUT_S = 90


class PeerUnavailable(Exception):
    """A peer could not be installed or started."""


class Server:
    """One peer's process, with a temporary directory and a random access key."""

    def __init__(self, prefix: Path, cleanup: ExitStack) -> None:
        self._bin = prefix / "bin"
        self._cleanup = cleanup
        self.directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="peer-")))
        self._log = self.directory / "server.log"
        self.ports = free_ports(8)
        self.address = f"127.0.0.1:{self.ports[0]}"
        # Garage accepts keys of this form only.
        self.access = Access(
            endpoint=f"http://{self.address}",
            access_key=f"GK{secrets.token_hex(12)}",
            secret_key=secrets.token_hex(32),
        )
        # Nothing is inherited, so the user's own MinIO or Garage settings cannot apply.
        self.environment = {"HOME": str(self.directory)}

    def spawn(self, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        """Start a process that ends with the peer."""
        with self._log.open("a") as output:
            process = subprocess.Popen(
                [self._bin / program, *arguments],
                cwd=self.directory,
                env=self.environment,
                stdout=output,
                stderr=output,
            )
        self._cleanup.callback(process.wait)
        # objstore has processes of its own to stop.
        self._cleanup.callback(process.terminate if program == sys.executable else process.kill)
        return process

    def start(self, program: str, *arguments: str, statuses: tuple[int, ...] = (200,)) -> None:
        """Start the server and wait until ListBuckets returns one of `statuses`."""
        process = self.spawn(program, *arguments)
        deadline = time.monotonic() + START_TIMEOUT_S
        while not self._responds(statuses):
            if process.poll() is not None or time.monotonic() > deadline:
                raise PeerUnavailable(f"{program} did not start: {self._log.read_text()[-500:]}")
            time.sleep(0.3)

    def run(self, program: str, *arguments: str) -> str:
        """Run an administration command and return its output."""
        result = subprocess.run(
            [self._bin / program, *arguments],
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=START_TIMEOUT_S,
            check=False,
        )
        if result.returncode:
            raise PeerUnavailable(f"{program} {arguments[0]} failed: {result.stderr[-500:]}")
        return result.stdout.strip()

    def _responds(self, statuses: tuple[int, ...]) -> bool:
        request = once(Signer(self.access), "GET", "/", ok=statuses)
        try:
            asyncio.run(asyncio.wait_for(request, 5))
        except Fault, OSError:
            return False
        return True


def minio_environment(access: Access) -> dict[str, str]:
    return {
        "MINIO_ROOT_USER": access.access_key,
        "MINIO_ROOT_PASSWORD": access.secret_key,
        "MINIO_STORAGE_CLASS_STANDARD": "EC:3",
        "MINIO_CI_CD": "1",  # allows drives on the root file system
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
    }


def _start_minio(server: Server) -> None:
    server.environment |= minio_environment(server.access)
    drives = str(server.directory / "drive{1...9}")
    server.start("minio", "server", "--quiet", f"--address={server.address}", drives)


def _start_seaweedfs(server: Server) -> None:
    key = {"accessKey": server.access.access_key, "secretKey": server.access.secret_key}
    config = server.directory / "identities.json"
    config.write_text(
        json.dumps({"identities": [{"name": "bench", "credentials": [key], "actions": ["Admin"]}]})
    )
    options: dict[str, object] = {
        "dir": server.directory,
        "ip": "127.0.0.1",
        "ip.bind": "127.0.0.1",
        "master.telemetry": "false",
        "master.volumeSizeLimitMB": 1024,
        "volume.max": 200,
        "filer.localSocket": server.directory / "filer.sock",
        "s3.localSocket": server.directory / "s3.sock",
        "s3.config": config,
        "s3.port.iceberg": 0,
    }
    ports = iter(server.ports)
    for service in ("s3", "master", "volume", "filer"):
        options |= {f"{service}.port": next(ports), f"{service}.port.grpc": next(ports)}
    server.start("weed", "server", "-s3", *(f"-{name}={value}" for name, value in options.items()))


def _start_garage(server: Server) -> None:
    rpc_address = f"127.0.0.1:{server.ports[1]}"
    settings = {
        "data_dir": str(server.directory / "data"),
        "metadata_dir": str(server.directory / "metadata"),
        "replication_factor": 1,
        "rpc_bind_addr": rpc_address,
        "rpc_public_addr": rpc_address,
        "rpc_secret": secrets.token_hex(32),
        "s3_api.api_bind_addr": server.address,
        "s3_api.s3_region": server.access.region,
    }
    config = server.directory / "garage.toml"
    config.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))
    server.environment |= {"GARAGE_CONFIG_FILE": str(config), "RUST_LOG": "warn"}
    # Requests fail until the layout and the key exist.
    server.start("garage", "server", statuses=(403, 500, 503))
    node = server.run("garage", "node", "id", "--quiet").partition("@")[0]
    server.run("garage", "layout", "assign", node, "--zone=local", "--capacity=100G")
    server.run("garage", "layout", "apply", "--version=1")
    key = server.access.access_key
    server.run("garage", "key", "import", "--yes", key, server.access.secret_key)
    server.run("garage", "key", "allow", "--create-bucket", key)


@dataclass(frozen=True)
class Peer:
    """Another S3 server, and what an acknowledged write means there."""

    name: str
    package: str
    durability: str
    start: Callable[[Server], None]

    def version(self) -> str:
        """The installed package's version."""
        (record,) = (INSTALLED / self.package / "conda-meta").glob(f"{self.package}-[0-9]*.json")
        return str(json.loads(record.read_text())["version"])

    @contextmanager
    def running(self) -> Iterator[Access]:
        """Install the peer if needed and run it. Its data is deleted afterwards."""
        with self.serving() as server:
            yield server.access

    @contextmanager
    def serving(self) -> Iterator[Server]:
        """The same, for callers that need its directory."""
        prefix = INSTALLED / self.package
        if failure := programs.fetch(prefix, [self.package]):
            raise PeerUnavailable(failure)
        with ExitStack() as cleanup:
            server = Server(prefix, cleanup)
            self.start(server)
            yield server


PEERS = {
    "minio": Peer("MinIO", "minio-server", "6+3 erasure code, files synced", _start_minio),
    "seaweedfs": Peer("SeaweedFS", "seaweedfs", "one copy, no fsync", _start_seaweedfs),
    "garage": Peer("Garage", "garage", "one copy, no fsync", _start_garage),
}


def named(text: str) -> list[Peer]:
    """The peers of a `--peers` option."""
    names = dict.fromkeys(text.lower().replace(",", " ").split())
    if names.keys() - {*PEERS, "none"}:
        raise argparse.ArgumentTypeError(f"choose from {', '.join(PEERS)} or none")
    return [PEERS[name] for name in names if name != "none"]
