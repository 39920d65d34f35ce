"""The console's web server: it ends when told to, and no client keeps it from answering others."""

from __future__ import annotations

import asyncio
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest
import requests
import uvicorn
from uvicorn.server import ServerState

from objstore_core.base.config import config
from objstore_site.console import web
from objstore_site.console.application import BODY_BYTES
from objstore_site.system.waiting import wait_until
from tests.support.certificates import write_certificate
from tests.support.local_store import free_ports
from tests.support.repository import REPOSITORY

MORE_THAN_THREADS = config().console.threads + 2
LARGEST_FILE = "/static/admin/js/vendor/xregexp/xregexp.js"


class Console:
    """A console's process and its port."""

    def __init__(self, environment: dict[str, str]) -> None:
        self.port = free_ports(1)[0]
        self.process = subprocess.Popen(
            [sys.executable, "-m", "objstore_site.serve", "console"],
            cwd=REPOSITORY,
            env=environment | {"OBJSTORE_CONSOLE_PORT": str(self.port)},
            stderr=subprocess.DEVNULL,
        )

    def connect(self) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), timeout=10)

    def ask(self, method: str = "GET", **headers: str) -> tuple[int, bytes]:
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=10)) as client:
            client.request(method, "/admin/login/", headers=headers)
            answer = client.getresponse()
            return answer.status, answer.read()

    def answers(self) -> bool:
        try:
            return self.ask()[0] == 200
        except OSError:
            return False


@contextmanager
def running(environment: dict[str, str]) -> Iterator[Console]:
    one = Console(environment)
    try:
        yield one
    finally:
        one.process.kill()
        one.process.wait()


@pytest.fixture
def console(process_environment: dict[str, str]) -> Iterator[Console]:
    with running(process_environment) as one:
        yield one


def test_a_console_that_is_still_loading_stops_when_told_to(process_environment) -> None:
    # coverage.py's own SIGTERM handler would be mistaken for the console's.
    process_environment.pop("COVERAGE_PROCESS_CONFIG", None)
    with running(process_environment) as console:
        status = Path(f"/proc/{console.process.pid}/status")
        wait_until(lambda: catches_sigterm(status.read_text()), what="its handler", timeout_s=60)

        console.process.terminate()

        assert console.process.wait(15) == 0


def test_slow_clients_keep_nobody_from_being_answered(console: Console) -> None:
    wait_until(console.answers, what="the console", timeout_s=60)
    with ExitStack() as slow:
        for _ in range(MORE_THAN_THREADS):
            silent = slow.enter_context(console.connect())
            silent.sendall(b"POST /admin/login/ HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\na")
            deaf = slow.enter_context(socket.socket())
            deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            deaf.connect(("127.0.0.1", console.port))
            deaf.sendall(f"GET {LARGEST_FILE} HTTP/1.1\r\nhost: a\r\n\r\n".encode() * 20)

        assert console.answers()


def test_a_request_too_large_for_any_form_is_refused_at_its_head(console: Console) -> None:
    wait_until(console.answers, what="the console", timeout_s=60)
    with console.connect() as client:
        head = f"POST /admin/login/ HTTP/1.1\r\nhost: a\r\ncontent-length: {BODY_BYTES + 1}\r\n\r\n"
        client.sendall(head.encode())

        assert client.recv(1000).startswith(b"HTTP/1.1 413 ")


def test_what_a_proxy_says_of_tls_reaches_django(process_environment: dict[str, str]) -> None:
    behind = {"OBJSTORE_CONSOLE_URL": "https://console.example.org"}
    with running(process_environment | behind) as console:
        wait_until(console.answers, what="the console", timeout_s=60)

        status, page = console.ask("POST", **{"X-Forwarded-Proto": "https"})

    assert status == 403
    assert b"this HTTPS site requires" in page


def catches_sigterm(status: str) -> bool:
    """Does the process have a handler of its own (proc(5))?"""
    caught = status.partition("SigCgt:")[2].split()[0]
    return bool(int(caught, 16) & 1 << signal.SIGTERM - 1)


def test_tls_is_served_with_secure_cookies_and_a_renewed_certificate(process_environment, tmp_path):
    pem = tmp_path / "server.pem"
    write_certificate(pem)
    with running(process_environment | {"OBJSTORE_TLS_CERT_FILE": str(pem)}) as console:

        def get():
            with suppress(requests.ConnectionError):
                return requests.get(
                    f"https://localhost:{console.port}/api/v1/session", verify=str(pem)
                )

        wait_until(get, what="the console", timeout_s=60)
        write_certificate(pem)
        assert "Secure" in get().headers["Set-Cookie"]
        console.process.terminate()
        assert console.process.wait(15) == 0


async def test_a_client_that_never_finishes_its_headers_is_disconnected(monkeypatch):
    monkeypatch.setattr(web, "SILENT_S", 0.05)
    settings = uvicorn.Config(lambda scope: None, log_config=None, ws="none")
    ours, theirs = socket.socketpair()
    with theirs:
        theirs.settimeout(10)
        theirs.sendall(b"GET / HTTP/1.1\r\nhost")
        await asyncio.get_running_loop().connect_accepted_socket(
            lambda: web.Connection(settings, ServerState(), {}), ours
        )
        assert await asyncio.to_thread(theirs.recv, 1) == b""


async def test_at_the_limit_the_longest_idle_connection_makes_room(monkeypatch):
    monkeypatch.setattr(web, "CONNECTIONS", 3)
    settings, state = uvicorn.Config(lambda *_: None, log_config=None), ServerState()
    pairs, transports = [socket.socketpair() for _ in range(3)], []

    for ours, _ in pairs:
        transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: web.Connection(settings, state, {}), ours
        )
        transports.append(transport)

    assert [one.is_closing() for one in transports] == [True, False, False]
    for transport, (_, theirs) in zip(transports, pairs, strict=True):
        transport.close()
        theirs.close()
    await asyncio.sleep(0)
