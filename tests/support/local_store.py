"""A whole store on this machine for tests: what `make run` starts, on free ports, in a home of
its own.

Here: starting, waiting until it is ready, stopping, and its settings for tests (small segments,
short grace, a failing process started again at once). Not here: clients and load.

Promise: after `stop` none of its processes is left, whatever had happened to them.
"""

from __future__ import annotations

import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TypeVar

import psycopg
import requests

from benchmarks import processes
from benchmarks.client import Access
from benchmarks.home import database_url
from benchmarks.streams import client_context
from objstore_site.home.directory import Home
from tests.support import compressible, session
from tests.support.directories import store_directory
from tests.support.repository import REPOSITORY

READY_WITHIN_S = 180.0
STOP_WITHIN_S = 90.0
_PORT_BLOCK = 16

Found = TypeVar("Found")

# Small and quick, so that every state of a segment is passed through within seconds; and what is
# read comes from the drives.
SMALL = {
    "OBJSTORE_CACHES_BODIES": "0",
    "OBJSTORE_NODES_RESERVE_BYTES": "16MiB",
    "OBJSTORE_NODES_RESERVE_FRACTION": "0",
    "OBJSTORE_CODING_SEGMENT_SIZE": "4MiB",
    "OBJSTORE_CODING_INLINE_FROM": "512KiB",
    "OBJSTORE_CODING_CELL_SIZE": "64KiB",
    "OBJSTORE_PACKING_SEAL_AFTER_S": "1",
    "OBJSTORE_PACKING_SEAL_MIN_BYTES": "64KiB",
    "OBJSTORE_PACKING_OPEN_MAX_S": "5",
    "OBJSTORE_PACKING_LEASE_S": "5",
    "OBJSTORE_JOBS_GRACE_S": "1",
    "OBJSTORE_JOBS_COMPACT_AFTER_S": "1",
    "OBJSTORE_JOBS_COMPACT_BELOW": "0.9",
    "OBJSTORE_JOBS_SWEEP_AFTER_S": "3",
    "OBJSTORE_LIMITS_PART_MIN_BYTES": "64KiB",
    "OBJSTORE_S3_WORKERS": "1",
    "OBJSTORE_JOBS_WORKERS": "1",
}


class LocalStore:
    """One store; its processes are children of one runner."""

    def __init__(self, home: Path, settings: Mapping[str, str] = SMALL) -> None:
        self.home, self.s3_host = home, "127.0.0.1"
        self.run_command = [sys.executable, "-m", "objstore_site.local"]
        self.manage_command = [sys.executable, "manage.py"]
        self.directory = REPOSITORY
        self._settings = dict(settings)
        self._runner: subprocess.Popen[bytes] | None = None
        self._ports = free_ports(8)
        self._idle_connections: list[psycopg.Connection] = []

    @property
    def access(self) -> Access:
        return Access.of_home(self.home)

    @property
    def database_url(self) -> str:
        return database_url(self.home)

    @property
    def cell_port(self) -> int:
        return self._ports[7]

    @property
    def swift_url(self) -> str:
        return f"http://127.0.0.1:{self._ports[6]}"

    def configure(self, name: str, value: str) -> None:
        """From the next start on."""
        self._settings[name] = value

    def enable_swift(self) -> None:
        """From the next start on."""
        self._settings["OBJSTORE_SWIFT_PORT"] = str(self._ports[6])

    def enable_sftp(self) -> None:
        """From the next start on."""
        (self.sftp_port,) = free_ports(1)
        self._settings["OBJSTORE_SFTP_PORT"] = str(self.sftp_port)

    def start(self, *, wait: bool = True) -> None:
        """Start, or start again, and wait until `/ready`."""
        self.home.mkdir(parents=True, exist_ok=True)
        with (self.home / "runner.log").open("ab") as log:
            self._runner = subprocess.Popen(
                self.run_command,
                cwd=self.directory,
                env=self.environment(),
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        if wait:
            self.wait_until_ready()

    def skip_migrations(self) -> None:
        """Under pytest, give a new home a database that is migrated but still empty."""
        if session.is_active():
            session.current().copy_migrated_server(Home(self.home).database)

    def console(self) -> tuple[str, requests.Session]:
        """The console's URL, once it answers, and a session with the operator's token."""
        url = f"http://127.0.0.1:{self._ports[1]}"
        wait_for(lambda: _status(f"{url}/api/v1/me") == 401, "the console", tail=self.log_tail)
        token = json.loads((self.home / "credentials.json").read_text())["api_token"]
        operator = requests.Session()
        operator.headers["Authorization"] = f"Bearer {token}"
        return url, operator

    def has_runner(self) -> bool:
        """Is a runner of ours alive?"""
        return self._runner is not None and self._runner.poll() is None

    def is_ready(self) -> bool:
        """Does `/ready` say so now?"""
        scheme = "https" if self._settings.get("OBJSTORE_TLS_CERT_FILE") else "http"
        return _status(f"{scheme}://{self.s3_host}:{self._ports[0]}/ready") == 200

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            if self._runner is not None and self._runner.poll() is not None:
                raise AssertionError(f"the store ended at start:\n{self.log_tail()}")
            return self.is_ready()

        wait_for(is_ready, "the store to be ready", within_s=READY_WITHIN_S, tail=self.log_tail)

    def stop(self) -> None:
        """End it as Ctrl-C does; kill what is left."""
        if self._runner is not None and self._runner.poll() is None:
            self._runner.send_signal(signal.SIGTERM)
            try:
                self._runner.wait(STOP_WITHIN_S)
            except subprocess.TimeoutExpired:
                self._runner.kill()
                self._runner.wait()
        self._runner = None
        self.kill_everything()

    def discard(self) -> None:
        """End a store that will not start again, without the seconds of an orderly stop."""
        if "COVERAGE_PROCESS_CONFIG" in os.environ:
            self.stop()  # a killed process saves no coverage
            return
        if self.has_runner():
            self._runner.send_signal(signal.SIGSTOP)  # or it would restart PostgreSQL
        _quit_postgres(self.home)
        self.kill_everything()

    def interrupt(self) -> int:
        """What Ctrl-C does; the runner's exit code."""
        assert self._runner is not None
        self._runner.send_signal(signal.SIGINT)
        code = self._runner.wait(STOP_WITHIN_S)
        self._runner = None
        return code

    def kill_runner(self) -> None:
        """SIGKILL to the runner alone."""
        assert self._runner is not None
        self._runner.kill()
        self._runner.wait()
        self._runner = None

    def kill_everything(self) -> None:
        """SIGKILL to the runner and whatever it had started."""
        if self._runner is not None:
            self._runner.kill()
            self._runner.wait()
            self._runner = None
        deadline = time.monotonic() + STOP_WITHIN_S
        while left := processes.of_home(self.home):
            for pid in left:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    continue
            if time.monotonic() > deadline:
                raise AssertionError(f"processes do not end: {left}")
            time.sleep(0.1)

    def command(self, *arguments: str, within_s: float = 120.0) -> subprocess.CompletedProcess[str]:
        """A management command of this store, however it ends."""
        return subprocess.run(
            [*self.manage_command, *arguments],
            cwd=self.directory,
            env=self.environment(),
            capture_output=True,
            text=True,
            timeout=within_s,
            check=False,
        )

    def manage(self, *arguments: str) -> str:
        """What one says that succeeds."""
        done = self.command(*arguments)
        if done.returncode:
            raise AssertionError(f"manage.py {' '.join(arguments)}: {done.stderr[-2000:]}")
        return done.stdout

    def manage_json(self, *arguments: str) -> dict[str, object]:
        found = json.loads(self.manage(*arguments, "--json"))
        assert isinstance(found, dict)
        return found

    def sql(self, query: str, *parameters: object) -> list[tuple] | None:
        """The rows of one statement. Connections are reused, because polls come in thousands."""
        connection = self._connection()
        try:
            cursor = connection.execute(query, parameters, prepare=False)
            return cursor.fetchall() if cursor.description is not None else None
        finally:
            self._idle_connections.append(connection)

    def _connection(self) -> psycopg.Connection:
        while True:
            try:
                connection = self._idle_connections.pop()
                connection.execute("")
            except IndexError:
                return psycopg.connect(self.database_url, autocommit=True)
            except psycopg.OperationalError:
                connection.close()
            else:
                return connection

    def wait_for_console(self) -> str:
        """The console's URL, once it answers. It starts after the gateway."""
        url = f"http://127.0.0.1:{self._ports[1]}"
        wait_for(lambda: _status(f"{url}/admin/login/") == 200, "the console", tail=self.log_tail)
        return url

    def assert_no_alarm(self) -> None:
        """No check has reported damage to the database, in any start so far."""
        alarms = (b"The database is damaged", b"was damaged, and has been", b"outdated or missing")
        assert not list(self.home.glob("postgresql.damaged*"))
        for log in (self.home / "logs").glob("*.log"):
            text = log.read_bytes()
            assert not [text[text.index(one) :][:300] for one in alarms if one in text], log.name

    def log_tail(self) -> str:
        """The end of every log, for a failure's message."""
        parts = []
        for path in [self.home / "runner.log", *sorted((self.home / "logs").glob("*"))]:
            if path.is_file():
                text = path.read_text(errors="replace")
                parts.append(f"--- {path.name}\n{text[-1500:]}")
        return "\n".join(parts)

    def environment(self) -> dict[str, str]:
        """What every process of this store is told."""
        """What its processes and commands are started with."""
        kept = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("OBJSTORE_", "DATABASE_URL", "REDIS_URL", "DJANGO_", "PYTEST"))
        }
        if session.is_active():
            kept.setdefault("PYTHONPATH", str(Path(__file__).with_name("fast_passwords")))
        s3, console, metrics, nodes = self._ports[:4]
        return {
            **kept,
            "OBJSTORE_HOME": str(self.home),
            "OBJSTORE_S3_PORT": str(s3),
            "OBJSTORE_CONSOLE_PORT": str(console),
            "OBJSTORE_METRICS_PORT": str(metrics),
            "OBJSTORE_NODE_PORT": str(nodes),
            **compressible.SETTINGS,
            **self._settings,
        }


@contextmanager
def running_store(
    settings: Mapping[str, str] = SMALL,
    *,
    with_swift: bool = False,
    with_sftp: bool = False,
    on_disk: bool = False,
    before_start: Callable[[LocalStore], None] | None = None,
) -> Iterator[LocalStore]:
    """A started store in a home of its own; killed and removed afterwards."""
    with store_directory(on_disk=on_disk) as home:
        store = LocalStore(home, settings)
        if with_swift:
            store.enable_swift()
        if with_sftp:
            store.enable_sftp()
        try:
            (before_start or LocalStore.skip_migrations)(store)
            store.start()
            yield store
        finally:
            store.discard()


def _quit_postgres(home: Path) -> None:
    """Unlike SIGKILL, an immediate shutdown frees the server's shared memory."""
    for pid, role in processes.of_home(home).items():
        if role == "postgres":
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGQUIT)
    deadline = time.monotonic() + 2
    while "postgres" in processes.of_home(home).values() and time.monotonic() < deadline:
        time.sleep(0.05)


def wait_for(
    question: Callable[[], Found],
    what: str,
    *,
    within_s: float = 120.0,
    tail: Callable[[], str] | None = None,
) -> Found:
    """Ask until the answer is true; AssertionError says what did not come about."""
    deadline = time.monotonic() + within_s
    while True:
        asked = time.monotonic()
        if answer := question():
            return answer
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {within_s:.0f} s for {what}\n{tail() if tail else ''}")
        # A costly question would otherwise take the CPU from the work that it waits for.
        time.sleep(min(0.1 + 2 * (time.monotonic() - asked), 1.0))


def free_ports(count: int) -> list[int]:
    """Neighbouring free ports below the kernel's own range, which no other test will be given."""
    assert count <= _PORT_BLOCK
    for _ in range(200):
        first = 12_000 + secrets.randbelow(18_000 // _PORT_BLOCK) * _PORT_BLOCK
        ports = list(range(first, first + count))
        if all(_is_free(port) for port in ports) and _reserve(first):
            return ports
    raise AssertionError("no free ports")


def _reserve(first: int) -> bool:
    """Until this process ends: a store binds its ports late, and frees them while it restarts."""
    with socket.socket(socket.AF_UNIX) as lock:
        try:
            lock.bind(f"\0objstore-test-ports-{first}")
        except OSError:
            return False
        lock.detach()
    return True


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def _status(url: str) -> int:
    context = client_context() if url.startswith("https") else None
    try:
        with urllib.request.urlopen(url, timeout=5, context=context) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as refused:
        return refused.code
    except OSError:
        return 0
