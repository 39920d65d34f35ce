"""The printed files, run by the real nginx and HAProxy in front of mock hosts."""

import json
import ssl
import threading
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from http.client import HTTPConnection, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import StringIO
from socket import AF_INET, AF_INET6
from uuid import uuid4

import pytest
from django.core.management import CommandError, call_command

from objstore_core.base.config import config
from objstore_site.failover import roster
from objstore_site.home import membership
from objstore_site.hosts import proxy_config
from storage_nodes.models import Drive, Node, Zone
from tests.support import balancers
from tests.support.certificates import write_certificate
from tests.support.local_store import free_ports, wait_for


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self):
        host, size = self.server, int(self.headers.get("Content-Length", 0))
        if self.path != "/ready":
            host.requests.append((self.requestline, self.headers))
        body = self.rfile.read(size)
        is_limited = self.path.startswith("/limited") and host.is_limiting
        status = 503 if is_limited or not host.is_ready else 200
        body = b"SlowDown" if status == 503 else body or b"%d" % host.server_port
        with suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = answer

    def log_message(self, *arguments):
        pass


class MockHost(ThreadingHTTPServer):
    def __init__(self, address, certificate):
        self.address_family = AF_INET6 if ":" in address else AF_INET
        super().__init__((address, 0), Handler)
        self.is_ready, self.requests = True, []
        self.is_limiting = True
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, request, client_address):
        """Health checks reset their connections."""


@pytest.fixture
def printed(tmp_path, monkeypatch):
    """Runs the command in the home of the first of these hosts."""

    def run(profiles, *arguments, trusted=(), swift_port=None, cert_file=tmp_path):
        own, settings = profiles[0], config()
        settings = replace(
            settings,
            home=tmp_path,
            s3=replace(settings.s3, host=own.s3_host, port=own.s3_port),
            console=replace(settings.console, host=own.console_host, port=own.console_port),
            swift=replace(settings.swift, port=swift_port),
            tls=replace(settings.tls, cert_file=cert_file if own.serves_https else None),
            proxy=replace(settings.proxy, trusted=trusted),
        )
        monkeypatch.setattr(proxy_config, "config", lambda: settings)
        (tmp_path / "keys").mkdir(exist_ok=True)
        membership.write(
            tmp_path, membership.Membership(address=own.address, zone="a", password="secret")
        )
        hosts = tuple(roster.Host(profile=one) for one in profiles)
        roster.write(tmp_path, roster.Roster(is_ha=True, anchor="", hosts=hosts))
        return command(*arguments)

    return run


def command(*arguments):
    output = StringIO()
    call_command("cluster", "proxy-config", *map(str, arguments), "--json", stdout=output)
    return json.loads(output.getvalue())


def profile(number, address, **fields):
    usual = {"s3_host": "::", "s3_port": 9000, "console_host": "::", "console_port": 9001}
    return roster.Profile(name=f"node-{number}", address=address, **usual | fields)


class Front:
    def __init__(self, hosts, consoles, ports, certificate):
        self.hosts, self.consoles, self.certificate = hosts, consoles, certificate
        self.s3_port, self.console_port = ports

    def connect(self, port=None):
        port = port or self.s3_port
        if self.certificate:
            context = ssl.create_default_context(cafile=self.certificate)
            return closing(HTTPSConnection("localhost", port, timeout=60, context=context))
        return closing(HTTPConnection("127.0.0.1", port, timeout=60))

    def ask(self, method="GET", path="/bucket/key", body=None, headers=None, port=None):
        with suppress(ConnectionError), self.connect(port) as connection:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response.status, response.read()
        return 0, b""

    @property
    def requests(self):
        return [request for host in self.hosts for request in host.requests]


@pytest.fixture(params=["nginx", "haproxy"])
def start(request, printed, tmp_path):
    program = request.param
    if not balancers.find(program):
        pytest.skip(f"{program} is not installed")

    def mock(address, certificate):
        host = stack.enter_context(MockHost(address.replace("localhost", "127.0.0.1"), certificate))
        stack.callback(host.shutdown)
        return host

    def run(*options, addresses=("127.0.0.1",) * 3, certificate=None, swift_port=None):
        hosts, consoles = ([mock(one, certificate) for one in addresses] for _ in range(2))
        profiles = [
            profile(
                number + 1,
                address,
                s3_port=hosts[number].server_port,
                console_port=consoles[number].server_port,
                serves_https=bool(certificate),
            )
            for number, address in enumerate(addresses)
        ]
        front = Front(hosts, consoles, free_ports(2), certificate)
        ports = ("--listen-s3-port", front.s3_port, "--listen-console-port", front.console_port)
        arguments = (program, "--listen", "127.0.0.1", *ports, *options)
        text = printed(profiles, *arguments, swift_port=swift_port)["config"]
        process = balancers.start(program, text, tmp_path)
        stack.callback(process.wait)
        stack.callback(process.terminate)
        wait_for(lambda: process.poll() is not None or front.ask(path="/ready")[0], program)
        assert process.poll() is None, (tmp_path / f"{program}.log").read_text()
        return front

    with ExitStack() as stack:
        yield run


def test_s3_and_the_console_reach_every_host_by_ipv4_ipv6_or_name(start):
    try:
        MockHost("::1", None).shutdown()
    except OSError:
        pytest.skip("there is no IPv6 loopback address")
    front = start(addresses=("127.0.0.1", "::1", "localhost"))
    for port, hosts in ((front.s3_port, front.hosts), (front.console_port, front.consoles)):
        answers = {front.ask(port=port) for _ in range(20)}
        assert answers == {(200, b"%d" % host.server_port) for host in hosts}


def test_swift_reaches_the_hosts_that_serve_it(start):
    with MockHost("127.0.0.1", None) as swift:
        [port] = free_ports(1)
        addresses = ("127.0.0.1", "127.0.0.2")
        front = start(
            "--listen-swift-port", port, addresses=addresses, swift_port=swift.server_port
        )

        def is_served():
            return all(front.ask("PUT", body=b"x", port=port) == (200, b"x") for _ in range(4))

        wait_for(is_served, "the host without Swift to be avoided")
        swift.shutdown()
    assert swift.requests
    assert not front.requests


@pytest.mark.parametrize("path", ["/b//a/../%2Fx%20+y?uploads&z=%2f", "/ready/key"])
def test_what_signatures_cover_arrives_unchanged(start, path):
    front = start()
    signed = {"Host": "b.s3.example.org:8000", "x-amz-meta-a_b.c": "d", "x-amz-long": "e" * 12_000}
    assert front.ask("PUT", path, b"body", signed | {"X-Forwarded-Proto": "https"})[0] == 200
    [(line, headers)] = front.requests
    assert line == f"PUT {path} HTTP/1.1"
    assert {name: headers[name] for name in signed} == signed
    assert headers.get_all("X-Forwarded-Proto") == ["http"]
    assert headers["X-Forwarded-For"] == "127.0.0.1"


def test_a_body_reaches_the_host_before_it_is_complete(start):
    front, half = start(), b"x" * (2 << 20)
    with front.connect() as connection:
        connection.request("PUT", "/bucket/key", half, {"Content-Length": str(2 * len(half))})
        wait_for(lambda: front.requests, "the request", within_s=30)
        connection.send(half)
        assert connection.getresponse().read() == half * 2


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize(
    ("method", "body"), [("GET", None), ("PUT", b"x" * 200_000)], ids=["r", "w"]
)
def test_a_host_that_answers_503_leaves_the_rotation(start, method, body, count):
    front = start(addresses=("127.0.0.1",) * count)
    sick = front.hosts[0]
    sick.is_ready = False

    def is_avoided():
        sick.requests.clear()
        return all(front.ask(method, body=body)[0] == 200 for _ in range(12)) and not sick.requests

    wait_for(is_avoided, "the host to be avoided", within_s=30)


def test_a_host_that_is_ready_again_returns(start):
    front = start()
    sick = front.hosts[0]
    own_answer = (200, b"%d" % sick.server_port)
    sick.is_ready = False
    wait_for(lambda: all(front.ask()[0] == 200 for _ in range(12)), "the host to be avoided")
    sick.is_ready = True
    wait_for(lambda: front.ask() == own_answer, "the host to be used", within_s=60)


@pytest.mark.parametrize("count", [1, 3])
def test_a_rate_limit_reaches_its_client_and_stops_nobody_else(start, count):
    front = start(addresses=("127.0.0.1",) * count)
    for _ in range(10):
        assert front.ask(path="/limited") == (503, b"SlowDown")
        assert front.ask()[0] == 200


def test_a_host_that_throttles_stays_in_the_rotation(start):
    front, path = start(), "/limited//a/../%2Fx%20+y?z=%2f"
    front.hosts[0].is_limiting = False
    for _ in range(6):
        front.ask("DELETE", path)

    assert {line for line, _ in front.requests} == {f"DELETE {path} HTTP/1.1"}
    assert len({front.ask() for _ in range(20)}) == len(front.hosts)


def test_the_console_stays_reachable_while_no_host_is_ready(start, tmp_path):
    front = start()
    for host in front.hosts:
        host.is_ready = False
    if (log := tmp_path / "haproxy.log").exists():
        wait_for(lambda: "'s3_ready' has no server" in log.read_text(), "the checks to fail")
    assert front.ask() == (503, b"SlowDown")
    assert front.ask(port=front.console_port)[0] == 200


@pytest.mark.parametrize(("name", "is_served"), [("localhost", True), ("other.example", False)])
def test_https_hosts_are_verified(start, tmp_path, name, is_served):
    write_certificate(pem := tmp_path / "localhost.pem")
    front = start("--certificate", pem, "--verify-name", name, "--verify-ca", pem, certificate=pem)
    assert (front.ask()[0] == 200) == is_served
    assert [headers["X-Forwarded-Proto"] for _, headers in front.requests] == ["https"] * is_served


def test_hosts_that_the_balancer_cannot_reach_are_named(printed, capsys):
    hosts = [
        profile(1, "10.0.0.1", s3_host="10.9.0.1"),
        profile(2, "10.0.0.2", s3_host="127.0.0.1"),
        profile(3, "fd00::3", console_host="0.0.0.0"),
    ]
    answer = printed(hosts, "haproxy")
    second, third, trust = capsys.readouterr().err.splitlines()
    assert "node-2" in second
    assert "--s3-host 0.0.0.0" in second
    assert "--console-host ::" in third
    assert "cluster settings proxy.trusted=" in trust
    for place in ("10.9.0.1:9000", "10.0.0.2:9000", "[fd00::3]:9001"):
        assert place in answer["config"]
    assert printed(hosts[:1], "nginx", trusted=("10.0.0.5",))["warnings"] == []


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--listen", "10.0.0.1:80"], "without a port"),
        (["--listen-s3-port", "8001"], "different ports"),
        (["--listen-s3-port", "0"], "from 1 to 65535"),
        (["--certificate", "/a; b"], "may contain only"),
        ([], "cannot mix"),
    ],
)
def test_bad_input_is_refused(printed, options, message):
    hosts = [profile(1, "10.0.0.1"), profile(2, "10.0.0.2", serves_https=True)]
    with pytest.raises(CommandError, match=message):
        printed(hosts, "nginx", *options)


@pytest.mark.django_db
def test_a_cluster_with_its_own_database_takes_hosts_from_the_node_table():
    zone = Zone.objects.create(name="proxy")
    for number, (address, state) in enumerate(
        [("10.0.0.1", "active"), ("[fd00::2]", "active"), ("10.0.0.3", "removed")]
    ):
        node = Node.objects.create(
            id=uuid4(), name=f"host-{number}", zone=zone, address=f"http://{address}:9101"
        )
        Drive.objects.create(uuid=uuid4(), node=node, path="/disk", state=state)
    text, port = command("haproxy")["config"], config().s3.port
    assert f"server host-0 10.0.0.1:{port}" in text
    assert f"server host-1 [fd00::2]:{port}" in text
    assert "10.0.0.3" not in text


def test_hosts_that_pass_are_verified_without_a_given_name(printed, tmp_path):
    own, other = tmp_path / "own.pem", tmp_path / "other.pem"
    with ExitStack() as cleanup:
        hosts = []
        for number, pem in enumerate((own, other), 1):
            write_certificate(pem)
            host = cleanup.enter_context(MockHost("127.0.0.1", pem))
            cleanup.callback(host.shutdown)
            hosts.append(profile(number, "127.0.0.1", s3_port=host.server_port, serves_https=True))
        passing, failing = (
            printed(some, "haproxy", "--verify-ca", own, cert_file=own)
            for some in (hosts[:1], hosts)
        )

    assert f"verify required ca-file {own} verifyhost localhost" in passing["config"]
    assert "will not verify" in failing["warnings"][-1]
