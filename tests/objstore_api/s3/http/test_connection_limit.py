"""What happens to requests and responses at the connection limit, on real sockets and uvloop."""

import asyncio
import socket
import ssl
from contextlib import closing, contextmanager, suppress
from http.client import HTTPResponse

import uvloop

from objstore_api.s3.http.acceptor import Acceptor
from objstore_api.s3.http.connections import Connections
from tests.support.certificates import write_certificate
from tests.support.memory import until
from tests.support.peer import GET, Peer, Wire, echo, reply, turns


@contextmanager
def serving_one_connection(application, **tls):
    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    connections = Connections(application, keep_alive_s=60, head_s=60, stall_s=60, limit=1)
    with closing(Acceptor(listener, connections, None, tls)):
        yield connections, listener.getsockname()


def send_request(address, context=None):
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    client.settimeout(60)
    client.connect(address)
    if context:
        client = context.wrap_socket(client, server_hostname="localhost")
    client.sendall(GET)
    return client


def read_body(client):
    with HTTPResponse(client) as response:
        response.begin()
        return response.read()


def test_the_request_of_a_refused_connection_is_not_run():
    started, may_end = [], asyncio.Event()

    async def application(scope, receive, send):
        started.append(scope)
        await may_end.wait()
        await reply(send, b"")

    async def scenario():
        with serving_one_connection(application) as (connections, address), send_request(address):
            await until(lambda: started)
            with send_request(address) as refused, suppress(ConnectionResetError):
                assert await asyncio.to_thread(refused.recv, 1) == b""
            await turns()
            may_end.set()
        await until(lambda: not connections.open)

    uvloop.run(scenario())

    assert len(started) == 1


def test_eviction_does_not_truncate_a_tls_response(tmp_path):
    write_certificate(pem := tmp_path / "certificate.pem")
    server, trusting = (
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
    )
    server.load_cert_chain(pem)
    trusting.load_verify_locations(pem)
    body, answered = bytes(60_000), []

    async def application(scope, receive, send):
        await reply(send, body)
        answered.append(scope)

    async def scenario():
        with serving_one_connection(application, ssl=server) as (connections, address):
            with await asyncio.to_thread(send_request, address, trusting) as client:
                await until(lambda: answered)
                await turns()
                connections.evict()
                await turns()
                assert await asyncio.to_thread(read_body, client) == body
                await until(connections.evict)
                await turns()

    uvloop.run(scenario())


async def test_clients_that_still_receive_do_not_hide_an_idle_connection():
    peer = Peer(echo)
    wires = [Wire() for _ in range(20)]
    for wire in wires:
        peer.connections().connection_made(wire)
    for wire in (peer.wire, *wires[:-1]):
        wire.waiting = 1

    assert peer.connections.evict() or peer.connections.evict()

    assert [wire for wire in wires if wire.ended] == wires[-1:]
