"""pytest fixtures that give an application's tests a temporary store. See docs/clients.md.

pytest loads this module in every run, so it imports none of the store's packages. Those would also
claim names such as `workers`, which the application may have too.
"""

from __future__ import annotations

import importlib
import json
import os
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import pytest

# A first start may have to download PostgreSQL and Redis.
_START_TIMEOUT_S = 900
_STOP_TIMEOUT_S = 120
_NOT_INHERITED = (
    "OBJSTORE_", "DATABASE_URL", "REDIS_URL", "DJANGO_", "CELERY_", "PG", "COV_CORE_",
    "BROKER_URL", "RESULT_BACKEND", "LOADER", "CONFIG_MODULE", "PROMETHEUS_", "prometheus_",
)  # fmt: skip
_PORTS = ("s3.port", "console.port", "metrics.port", "nodes.port")
_DEFAULTS = {"s3.workers": 1, "nodes.reserve_bytes": "16MiB", "nodes.reserve_fraction": 0}
_RUN = f"""\
import sys
sys.path.append({str(Path(__file__).parent)!r})
from objstore_site.cli import main
sys.exit(main())
"""
# prctl(PR_SET_PDEATHSIG, SIGTERM): the store also stops if the tests are killed.
_STOP_WITH_PARENT = "import ctypes; ctypes.CDLL(None).prctl(1, 15, 0, 0, 0)\n"


@dataclass(frozen=True)
class TemporaryStore:
    """A running store, with the root key of its first tenant and an operator's token."""

    endpoint: str
    console_url: str
    region: str
    access_key: str
    secret_key: str = field(repr=False)
    api_token: str = field(repr=False)
    home: Path

    @property
    def environment(self) -> dict[str, str]:
        """The variables that point an AWS SDK at the store."""
        return {
            "AWS_ENDPOINT_URL_S3": self.endpoint,
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_REGION": self.region,
            "AWS_DEFAULT_REGION": self.region,
        }

    def client(self, service: str = "s3", **options: Any) -> Any:
        """A boto3 client for `s3`, `iam` or `sts`. The options go to `boto3.client`."""
        session = importlib.import_module("boto3").Session(
            self.access_key, self.secret_key, region_name=self.region
        )
        return session.client(service, endpoint_url=self.endpoint, **options)


@pytest.fixture(scope="session")
def objstore_settings() -> Mapping[str, object]:
    """Override this fixture to give the store settings, such as `{"s3.region": "eu-west-1"}`."""
    return {}


@pytest.fixture(scope="session")
def objstore_server(objstore_settings: Mapping[str, object]) -> Iterator[TemporaryStore]:
    """One store for all tests of this process."""
    with temporary_store(objstore_settings) as store:
        yield store


@pytest.fixture
def objstore_bucket(objstore_server: TemporaryStore) -> str:
    """The name of a new, empty bucket."""
    name, region = f"test-{secrets.token_hex(8)}", objstore_server.region
    place = {"CreateBucketConfiguration": {"LocationConstraint": region}}
    with closing(objstore_server.client()) as s3:
        s3.create_bucket(Bucket=name, **({} if region == "us-east-1" else place))
    return name


@contextmanager
def temporary_store(settings: Mapping[str, object] | None = None) -> Iterator[TemporaryStore]:
    """Run a store with one drive, and delete it afterwards. RuntimeError says why it cannot."""
    if refused := [key for key in settings or {} if key == "home" or key.startswith("tls.")]:
        raise RuntimeError(f"A temporary store does not take the setting {refused[0]}.")
    with ExitStack() as cleanup:
        # Not in pytest's directory: under root, PostgreSQL's own account could not enter that.
        root = Path(tempfile.mkdtemp(prefix="objstore-"))
        cleanup.callback(shutil.rmtree, root, ignore_errors=True)
        root.chmod(0o711)
        chosen = {key: _reserve_port(cleanup) for key in _PORTS} | _DEFAULTS | dict(settings or {})
        process = _launch(root, chosen)
        cleanup.callback(_stop, process)
        s3, console = (f"127.0.0.1:{chosen[key]}" for key in _PORTS[:2])
        deadline = time.monotonic() + _START_TIMEOUT_S
        saved = root / "home/credentials.json"
        while not (saved.exists() and _answers(s3, "/ready") and _answers(console, "/api/v1/me")):
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"The store did not start:\n{(root / 'output').read_text()}")
            time.sleep(0.05)
        found = json.loads(saved.read_text())
        keys = {name: found[name] for name in ("region", "access_key", "secret_key", "api_token")}
        yield TemporaryStore(f"http://{s3}", f"http://{console}", home=saved.parent, **keys)


def _reserve_port(cleanup: ExitStack) -> int:
    """The kernel gives a bound port to nobody else, but lets the store listen on it."""
    reserved = cleanup.enter_context(socket.socket())
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    return int(reserved.getsockname()[1])


def _launch(root: Path, settings: Mapping[str, object]) -> subprocess.Popen[bytes]:
    # The kernel takes the end of the starting thread for that of the parent.
    is_main = threading.current_thread() is threading.main_thread()
    command = [sys.executable, "-P", "-c", _STOP_WITH_PARENT + _RUN if is_main else _RUN, "run"]
    for key, value in settings.items():
        text = ",".join(map(str, value)) if isinstance(value, list | tuple) else value
        command += ["--set", f"{key}={text}"]
    inherited = {k: v for k, v in os.environ.items() if not k.startswith(_NOT_INHERITED)}
    with (root / "output").open("wb") as output:
        return subprocess.Popen(
            [*command, "--home", str(root / "home"), str(root / "drive")],
            env=inherited,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )


def _answers(address: str, path: str) -> bool:
    try:
        with closing(HTTPConnection(address, timeout=10)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status < 500
    except OSError, HTTPException:
        return False


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(_STOP_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
