"""Only hosts with the same secret exchange anything, and only without anybody in between."""

import asyncio
import ssl
from contextlib import closing
from unittest.mock import AsyncMock

import pytest

from objstore_site.discovery import channel

SECRET = "a sécret with $ and ,"


def exchange(listener, client):
    async def run():
        with closing(await listener.start("127.0.0.1", 0)) as server:
            return await client(server.sockets[0].getsockname()[1])

    return asyncio.run(run())


def asking(secret=SECRET, request=b"question"):
    return lambda port: channel.ask("127.0.0.1", port, secret, request)


@pytest.fixture
def answer():
    return AsyncMock(return_value=b"keys" * 100_000)


def test_the_same_secret_gets_the_answer(answer):
    assert exchange(channel.Listener(SECRET, answer), asking()) == answer.return_value
    answer.assert_awaited_once_with(b"question")


def test_another_secret_gets_nothing_and_delays_the_next_guess(answer, monkeypatch):
    monkeypatch.setattr(channel, "WRONG_GUESS_DELAY_S", 3600)

    async def guess_twice(port):
        with pytest.raises(channel.WrongSecret):
            await asking("another secret")(port)
        monkeypatch.setattr(channel, "TIMEOUT_S", 0.3)
        with pytest.raises(OSError):
            await asking()(port)

    exchange(channel.Listener(SECRET, answer), guess_twice)
    answer.assert_not_awaited()


def test_a_proxy_that_terminates_tls_is_refused(answer):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

    async def through_proxy(port):
        async def relay(reader, writer):
            inner_reader, inner = await asyncio.open_connection("127.0.0.1", port, ssl=context)
            while line := await reader.readline():
                inner.write(line)
                writer.write(await inner_reader.readline())
            inner.transport.abort()
            writer.transport.abort()
            done.set()

        proxy, done = channel.Listener("another secret", answer), asyncio.Event()
        proxy._serve = relay
        with closing(await proxy.start("127.0.0.1", 0)) as server:
            with pytest.raises(channel.WrongSecret):
                await asking()(server.sockets[0].getsockname()[1])
            await done.wait()

    exchange(channel.Listener(SECRET, answer), through_proxy)
    answer.assert_not_awaited()


def test_an_oversized_request_is_dropped(answer):
    with pytest.raises(ConnectionError):
        exchange(channel.Listener(SECRET, answer), asking(request=bytes(200_000)))
    answer.assert_not_awaited()
