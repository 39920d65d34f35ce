"""A forward proxy and a service on loopback, and a private authority that certifies both.

Their names end in `.test`, so that clients do not take them for the local machine.
"""

import base64
import json
import select
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PROXY_VARIABLES = [
    spell(f"{kind}_proxy") for kind in ("http", "https", "all", "no") for spell in (str, str.upper)
]
USER, PASSWORD = "store", "p@ss/word"


class Authority:
    """`file` is its certificate, and `server` a context for the names that tests use.

    Like many private authorities, it lacks extensions that OpenSSL's strict mode requires.
    """

    def __init__(self, directory, *, has_alternative_names=True):
        own_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
        issuer = x509.Name.from_rfc4514_string(f"CN={directory.name}")
        now, day, pem = datetime.now(UTC), timedelta(days=1), serialization.Encoding.PEM

        def issue(subject, holder, *extensions):
            serial, public = x509.random_serial_number(), holder.public_key()
            builder = x509.CertificateBuilder(issuer, subject, public, serial, now - day, now + day)
            for one in extensions:
                builder = builder.add_extension(one, isinstance(one, x509.BasicConstraints))
            return builder.sign(own_key, hashes.SHA256()).public_bytes(pem)

        self.file, chain = directory / "ca.pem", directory / "server.pem"
        self.file.write_bytes(issue(issuer, own_key, x509.BasicConstraints(True, None)))
        names = x509.SubjectAlternativeName(
            map(x509.DNSName, ("service.test", "proxy.test", "localhost"))
        )
        subject = x509.Name.from_rfc4514_string("CN=service.test")
        chain.write_bytes(
            issue(subject, key, *([names] if has_alternative_names else []))
            + key.private_bytes(
                pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
        )
        self.server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server.load_cert_chain(chain)


def resolve_test_names(monkeypatch):
    """Names under .test lead to 127.0.0.1, and no other name resolves."""
    real = socket.getaddrinfo

    def getaddrinfo(host, *args, **options):
        if host != "127.0.0.1" and not host.endswith(".test"):
            raise socket.gaierror(socket.EAI_NONAME, f"{host} is not part of this test")
        return real("127.0.0.1", *args, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


class _Server(ThreadingHTTPServer):
    """`requests` has the target and the headers of each request."""

    def __init__(self, handler, name, tls):
        super().__init__(("127.0.0.1", 0), handler)
        self.tls, self.requests, self.connections = tls, [], 0
        self.url = f"{'https' if tls else 'http'}://{name}:{self.server_port}"

    def finish_request(self, request, address):
        self.connections += 1
        with suppress(OSError):
            with self.tls.wrap_socket(request, server_side=True) if self.tls else request as opened:
                super().finish_request(opened, address)


class _Handler(BaseHTTPRequestHandler):
    def parse_request(self):
        if super().parse_request():
            self.server.requests.append((self.path, self.headers))
            self.serve()
        return False

    def answer(self, status, body=b"", headers=()):
        self.send_response(status)
        for name, value in (("Content-Length", len(body)), *headers):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class _Service(_Handler):
    """Answers with the server's `document`, or redirects to its `location`."""

    def serve(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if location := self.server.location:
            self.answer(307, headers=[("Location", location + self.path)])
        else:
            document = self.server.document
            self.answer(200, json.dumps(document).encode() if document else b"")


class _Proxy(_Handler):
    """Demands a password, and connects only to 127.0.0.1."""

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        token = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        if self.headers["Proxy-Authorization"] != f"Basic {token}":
            return self.answer(407)
        is_tunnel = self.command == "CONNECT"
        target = urlsplit(f"//{self.path}" if is_tunnel else self.path)
        with socket.create_connection(("127.0.0.1", target.port)) as upstream:
            if is_tunnel:
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            else:
                path = target._replace(scheme="", netloc="", path=target.path or "/").geturl()
                kept = [f"{n}: {v}" for n, v in self.headers.items() if not n.startswith("Proxy-")]
                upstream.sendall(
                    "\r\n".join([f"{self.command} {path} HTTP/1.1", *kept, "", ""]).encode() + body
                )
            return _relay(self.connection, upstream)


def _relay(one, other):
    while readable := select.select([one, other], [], [], 60)[0]:
        for source in readable:
            if not (received := source.recv(1 << 16)):
                return
            (other if source is one else one).sendall(received)


@contextmanager
def _running(server):
    with server:
        threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def running_service(tls=None):
    server = _Server(_Service, "service.test", tls)
    server.document = server.location = None
    return _running(server)


def running_proxy(tls=None):
    """Its `setting` is what a user would put into HTTPS_PROXY."""
    server = _Server(_Proxy, "proxy.test", tls)
    server.setting = server.url.replace("//", f"//{USER}:{PASSWORD}@")
    return _running(server)
