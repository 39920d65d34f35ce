"""A loopback HTTP server in front of an S3 server, which records requests and can misbehave."""

import http.client
import json
import threading
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from tests.support.raw_asgi import Request


@dataclass
class Call:
    """A request. Header names are in lower case."""

    method: str
    target: str
    headers: dict
    body: bytes

    @property
    def key(self):
        return unquote("".join(urlsplit(self.target).path.split("/", 2)[2:]))

    @property
    def query(self):
        return dict(parse_qsl(urlsplit(self.target).query, keep_blank_values=True))

    @property
    def manifest(self):
        """The manifest of a replica request; empty for any other."""
        if self.method != "POST" or "objstore-replica" not in self.query:
            return {}
        return json.loads(self.body[4 : 4 + int.from_bytes(self.body[:4])])


def error(status, code="Test"):
    return status, {}, f"<Error><Code>{code}</Code><Message>on purpose</Message></Error>".encode()


def dripping(front):
    """An answer that never ends, although no read of it times out."""

    def drops():
        while not front.closed.wait(0.05):
            yield b" "

    return 200, {}, drops()


def endless(front):
    """An answer that never ends, as fast as it is read."""
    return 200, {}, (b" " * (1 << 20) for _ in iter(front.closed.is_set, True))


def to_site(send_s3):
    """Forward to an in-process gateway."""

    def forward(call):
        path, _, query = call.target.encode().partition(b"?")
        headers = tuple((n.encode(), v.encode("latin-1")) for n, v in call.headers.items())
        answer = send_s3(
            Request(method=call.method, path=path, query=query, headers=headers, body=call.body)
        )
        received = {name.decode(): value.decode("latin-1") for name, value in answer.headers}
        return answer.status, received, answer.body

    return forward


def to_server(endpoint):
    """Forward to a server on this machine."""

    def forward(call):
        with closing(http.client.HTTPConnection(urlsplit(endpoint).netloc, timeout=120)) as far:
            far.request(call.method, call.target, call.body, call.headers)
            answer = far.getresponse()
            return answer.status, {n.lower(): v for n, v in answer.getheaders()}, answer.read()

    return forward


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        length = int(self.headers.get("content-length", 0))
        headers = {name.lower(): value for name, value in self.headers.items()}
        call = Call(self.command, self.path, headers, self.rfile.read(length))
        self.close_connection = True
        if len(call.body) < length:
            return
        self.server.calls.append(call)
        if (answer := self.server.answer(call)) is None:
            return
        status, headers, body = answer
        self.send_response_only(status)
        if isinstance(body, bytes):
            headers, body = {"content-length": len(body)} | headers, [body]
        for name, value in (headers | {"connection": "close"}).items():
            if name != "transfer-encoding":
                self.send_header(name, value)
        self.end_headers()
        for piece in body:
            self.wfile.write(piece)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_OPTIONS = do_PURGE = answer


class Front(ThreadingHTTPServer):
    """Set `answer` to misbehave. It returns status, headers and body, or None to hang up."""

    request_queue_size = 128

    def __init__(self, forward):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.answer = self.forward = forward
        self.calls, self.closed = [], threading.Event()

    def handle_error(self, request, client_address):
        """A client may hang up at any time."""

    def misbehave(self, when, how):
        """Answer the calls for which `when` holds with `how(call)`."""
        self.answer = lambda call: how(call) if when(call) else self.forward(call)

    def lose_answer(self, call):
        self.forward(call)

    def behave(self):
        self.answer = self.forward


@contextmanager
def serving(forward):
    with Front(forward) as front:
        threading.Thread(target=front.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield front
        finally:
            front.closed.set()
            front.shutdown()
