"""`make run-regions`: two stores on this machine, which replicate a bucket or form a namespace."""

from __future__ import annotations

import argparse
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

import urllib3

from objstore_core.base.config import environment
from objstore_core.base.isolation import python_command
from objstore_site.home import credentials
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import Complaint

BUCKET = "shared"
_PORT_OFFSETS = {"S3": 0, "CONSOLE": 1, "METRICS": 2, "NODE": 3}
_PORTS_PER_REGION = 10
_CELL_REGIONS = {"east": "us-east-1", "west": "eu-west-1"}


class Region:
    """One store with its own home, database and broker."""

    def __init__(self, name: str, home: Path, port: int, region: str | None) -> None:
        self.name, self.home = name, home.resolve()
        self.endpoint, self.console = (f"http://127.0.0.1:{port + n}" for n in (0, 1))
        # An inherited setting could give both regions the same database or drives.
        inherited = {
            variable: value
            for variable, value in environment().items()
            if not variable.startswith(("OBJSTORE_", "DATABASE_URL", "REDIS_URL"))
        }
        ports = {f"OBJSTORE_{role}_PORT": str(port + n) for role, n in _PORT_OFFSETS.items()}
        self._environment = inherited | ports | {"OBJSTORE_HOME": str(self.home)}
        self._environment |= {"OBJSTORE_S3_REGION": region} if region else {}
        self._process = subprocess.Popen(
            python_command("objstore_site.local"), env=self._environment, start_new_session=True
        )

    @property
    def keys(self) -> dict[str, str]:
        return credentials.read(self.home / "credentials.json")

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait()

    def is_running(self) -> bool:
        return self._process.poll() is None

    def is_ready(self) -> bool:
        if not self.is_running():
            raise Complaint(f"The region {self.name} did not start.")
        try:
            return (
                "api_token" in self.keys
                and self._request("GET", "me").status == 200
                and urllib3.request("GET", f"{self.endpoint}/ready", timeout=5).status == 200
            )
        except urllib3.exceptions.HTTPError:
            return False

    def replicate_to(self, other: Region) -> None:
        """Create what is missing; what an earlier run or the user has set up stays."""
        keys = {name: other.keys[name] for name in ("access_key", "secret_key")}
        if self._request("GET", f"remotes/{other.name}").status == 404:
            self._change("POST", "remotes", name=other.name, endpoint=other.endpoint, **keys)
        if self._request("GET", f"buckets/{BUCKET}/replication").status == 404:
            destination = f"arn:objstore:s3:{other.name}::{BUCKET}"
            rule = {"destination": destination, "delete_markers": True, "version_deletes": True}
            self._change("PUT", f"buckets/{BUCKET}")
            self._change("PUT", f"buckets/{BUCKET}/versioning", enabled=True)
            self._change("PUT", f"buckets/{BUCKET}/replication", rules=[rule])

    def join(self, directory: Region) -> None:
        """A store that has joined in an earlier run stays as it is."""
        if self._request("GET", "namespace").status == 200:
            return
        if self is directory:
            self._namespace("init", "--name", self.name)
        else:
            self._namespace("join", directory._namespace("token"), "--name", self.name)

    def _namespace(self, *arguments: str) -> str:
        command = [*python_command("objstore_site.manage"), "namespace", *arguments]
        done = subprocess.run(
            command, env=self._environment, capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise Complaint(f"Cannot join {self.name}: {done.stderr.strip()}")
        return done.stdout.strip()

    def _change(self, method: str, path: str, **body: object) -> None:
        response = self._request(method, path, **body)
        if response.status >= 300:
            raise Complaint(f"Cannot set up {path} in {self.name}: {response.data.decode()}")

    def _request(self, method: str, path: str, **body: object) -> urllib3.BaseHTTPResponse:
        headers = {"Authorization": f"Bearer {self.keys['api_token']}"}
        url = f"{self.console}/api/v1/{path}"
        return urllib3.request(method, url, json=body or None, headers=headers, timeout=60)


def run(home: Path, port: int, stopping: threading.Event, *, is_joined: bool) -> None:
    regions = []
    with ExitStack() as stack:
        for number, name in enumerate(_CELL_REGIONS):
            s3_region = _CELL_REGIONS[name] if is_joined else None
            region = Region(name, home / name, port + number * _PORTS_PER_REGION, s3_region)
            stack.callback(region.stop)
            regions.append(region)
            while not region.is_ready():
                if stopping.wait(0.5):
                    return
        east, west = regions
        if is_joined:
            east.join(east)
            west.join(east)
            outcome = (
                "The cells form one namespace. Both accept only the key of east, which is in"
                f" {east.home}/credentials.json"
            )
        else:
            east.replicate_to(west)
            west.replicate_to(east)
            outcome = f"The bucket {BUCKET} is replicated both ways"
        sys.stdout.write(f"\n{outcome}. Ctrl-C stops both regions.\n")
        for region in regions:
            sys.stdout.write(f"  {region.name}: {region.endpoint}, OBJSTORE_HOME={region.home}\n")
        sys.stdout.flush()
        while any(region.is_running() for region in regions) and not stopping.wait(1):
            pass


def main() -> int:
    parser = argparse.ArgumentParser(prog="make run-regions", description=__doc__)
    parser.add_argument(
        "--home", type=Path, help="Holds both homes. Default: var-regions, or var-regions/cells."
    )
    parser.add_argument("--joined", action="store_true", help="Join them as cells of a namespace.")
    parser.add_argument("--port", type=int, default=9200, help="The first of 20 ports.")
    arguments = parser.parse_args()
    stopping = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: stopping.set())
    try:
        home = arguments.home or Path("var-regions", "cells" if arguments.joined else "")
        run(home, arguments.port, stopping, is_joined=arguments.joined)
    except Complaint as error:
        Terminal().complain(str(error))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
