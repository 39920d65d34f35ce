"""Who watches the gateway: probes, counts, the log of requests."""

from __future__ import annotations

import asyncio
import os
import tempfile
from collections.abc import Iterator
from typing import IO

import orjson
import pytest

from objstore_core.base.observability import metrics
from objstore_core.base.observability.request_log import AccessLog
from tests.support import asgi
from tests.support.asgi import Client, Handled, make_client

pytestmark = pytest.mark.usefixtures("moment")


async def test_health_is_answered_to_anybody(client: Client) -> None:
    response = await client.plain("GET", "/health")

    assert (response.status, response.body) == (200, b"OK")


async def test_health_of_a_virtual_host_is_an_object(client: Client, handled: Handled) -> None:
    headers = client.signer.headers("GET", "http://bucket.localhost/health")

    await client.plain("GET", "/health", headers=headers)

    assert handled.calls[0].key == "health"


async def test_a_request_is_counted(client: Client) -> None:
    labels = ("GET", "GetObject", "200")
    before = metrics.requests.value(labels)

    await client.signed("GET", "/bucket/a")

    assert metrics.requests.value(labels) == before + 1


async def test_requests_that_finish_together_are_counted_while_another_waits(
    client: Client, store: asgi.FakeStore, handled: Handled
) -> None:
    look, release = store.look, asyncio.Event()

    async def held(question):
        if question.key == "slow":
            await release.wait()
        return await look(question)

    def counts() -> list[int]:
        by_status = [metrics.requests.value(("GET", "GetObject", one)) for one in ("200", "403")]
        return [*by_status, metrics.get_objects.value(), metrics.download_bytes.value()]

    store.look, handled.reply.body, before = held, b"body", counts()
    slow = asyncio.create_task(client.signed("GET", "/bucket/slow"))
    allowed = [client.signed("GET", "/bucket/a") for _ in range(3)]
    responses = await asyncio.gather(*allowed, client.plain("GET", "/bucket/a"))
    added = [now - then for now, then in zip(counts(), before, strict=True)]
    release.set()
    await slow

    assert added == [3, 1, 3, sum(len(one.body) for one in responses)]
    batches = []

    async def save(statement: str, batch: str) -> None:
        batches.append(orjson.loads(batch))

    await client._gateway.activity.flush(save)
    assert batches[0]["daily"] == [[str(asgi.TENANT), "bucket", 4, 0, 16]]
    assert sum(batches[0]["traffic"][-1]["latencies"]) == 5


@pytest.fixture
def log_file() -> Iterator[IO[bytes]]:
    with tempfile.TemporaryFile() as file:
        yield file


async def test_a_request_is_one_line_of_the_log(handled: Handled, log_file: IO[bytes]) -> None:
    log = AccessLog(log_file.fileno())
    client = make_client(handled, log=log)
    url = client.signer.presign("GET", asgi.ENDPOINT + "/bucket/a", expires_s=60)

    await client.plain("GET", url.removeprefix(asgi.ENDPOINT))
    log.write()

    os.lseek(log_file.fileno(), 0, os.SEEK_SET)
    text = log_file.read()
    line = orjson.loads(text)
    assert (line["operation"], line["status"], line["access_key"], line["path"]) == (
        "GetObject",
        200,
        asgi.ACCESS_KEY,
        "/bucket/a",
    )
    signature = url.rpartition("=")[2]
    assert signature.encode() not in text


async def test_a_refusal_is_logged_with_its_code(handled: Handled, log_file: IO[bytes]) -> None:
    log = AccessLog(log_file.fileno())

    await make_client(handled, log=log).plain("GET", "/bucket/a")
    log.write()

    os.lseek(log_file.fileno(), 0, os.SEEK_SET)
    assert orjson.loads(log_file.read())["error"] == "AccessDenied"
