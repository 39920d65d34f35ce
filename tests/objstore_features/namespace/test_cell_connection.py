"""A response from another cell ends where its framing says, however its bytes arrive."""

import asyncio
from random import Random
from unittest.mock import Mock

import pytest
import uvloop

from objstore_api.s3.http.connections import Connections
from objstore_features.namespace.transport.connection import Connection
from storage_nodes.node import tls

BODY = Random(1).randbytes(1_500_001)


@pytest.fixture
def connection():
    made = Connection()
    made.connection_made(Mock())
    return made


def response(body):
    return b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)


def exchange(connection, received, step=1 << 30, method="GET"):
    connection.begin(method, b"/", [])
    connection.is_request_sent, rest = True, memoryview(received)
    while rest and not connection.is_closed:
        buffer = connection.get_buffer(-1)
        count = min(step, len(buffer), len(rest))
        buffer[:count], rest = rest[:count], rest[count:]
        connection.buffer_updated(count)


async def body_of(connection):
    pieces = []
    while piece := await connection.read():
        pieces.append(piece)
    return b"".join(pieces)


@pytest.mark.parametrize("step", [37, 16_384, 1 << 30])
async def test_responses_of_every_framing_follow_one_another(connection, step):
    chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%b\r\n0\r\n\r\n"
    for method, received, body in (
        ("GET", response(BODY), BODY),
        ("HEAD", response(BODY).removesuffix(BODY), b""),
        ("GET", b"HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", b""),
        ("GET", chunked % (len(BODY), BODY), BODY),
        ("PUT", b"HTTP/1.1 100 Continue\r\n\r\n" + response(b"done"), b"done"),
        ("GET", response(b""), b""),
    ):
        exchange(connection, received, step, method)
        assert await body_of(connection) == body
        assert connection.is_reusable


async def test_bytes_after_the_body_close_the_connection(connection):
    exchange(connection, response(BODY) + response(b"unasked"))
    assert await body_of(connection) == BODY
    assert connection.is_closed


async def test_a_body_that_breaks_off_is_an_error(connection):
    exchange(connection, response(BODY)[:-1])
    connection.connection_lost(None)
    with pytest.raises(ConnectionError):
        await body_of(connection)


@pytest.mark.parametrize("size", [10, 40_000, 300_000, 1_100_000, len(BODY)])
@pytest.mark.parametrize("pause_s", [0, 0.05])
def test_a_tls_server_that_closes_after_its_response_loses_no_bytes(size, pause_s):
    async def application(scope, receive, send):
        headers = [(b"content-length", b"%d" % size)]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": BODY[:size]})

    async def fetch():
        loop, secret, host = asyncio.get_running_loop(), bytes(32), "127.0.0.1"
        served = Connections(application, keep_alive_s=60, head_s=60, stall_s=60)
        server = await loop.create_server(served, host, 0, ssl=tls.server_context(secret, host))
        _, connection = await loop.create_connection(
            Connection, *server.sockets[0].getsockname(), ssl=tls.client_context(secret)
        )
        try:
            connection.begin("GET", b"/", [(b"connection", b"close")])
            await asyncio.sleep(pause_s)
            return await body_of(connection)
        finally:
            connection.close()
            server.close()
            await served.stop()

    assert uvloop.run(fetch()) == BODY[:size]
