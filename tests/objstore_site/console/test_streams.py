"""Responses that Django produces piece by piece, such as a zip, and the memory budget."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.http import HttpResponse, StreamingHttpResponse

from objstore_core.base.config import config
from objstore_core.base.io import bridge, transfers
from objstore_site.console.application import Console
from tests.support.memory import budget_of, without_memory

SCOPE = {
    "method": "GET",
    "path": "/zip",
    "raw_path": b"/zip",
    "query_string": b"",
    "headers": [],
    "client": None,
    "server": ("127.0.0.1", 1),
    "http_version": "1.1",
    "scheme": "http",
}


def test_a_stream_keeps_its_own_transfer_and_is_not_refused_once_it_has_begun():
    def pieces(own):
        bridge.run(transfers.admit(transfers.DOWNLOAD_BYTES))
        yield b"own" if transfers.current.get() is own else b"another's"

    async def download():
        incoming, sent = asyncio.Queue(), []
        incoming.put_nowait({"type": "http.request", "body": b"", "more_body": False})

        async def send(message):
            sent.append(message.get("body", b""))

        await console(dict(SCOPE), incoming.get, send)
        return b"".join(sent)

    async def scenario():
        with budget_of(48 << 20) as budget:
            budget.transfers.try_take(budget.transfers.size)
            budget.queue_timeout_s = 0
            return await asyncio.gather(download(), download())

    console = Console(lambda *_: StreamingHttpResponse(pieces(transfers.current.get())), config())
    with ThreadPoolExecutor(1) as console._threads:
        assert bridge.run(scenario()) == [b"own", b"own"]


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("method", "has_disk", "status"), [("GET", True, 200), ("GET", False, 503), ("PUT", False, 200)]
)
def test_a_large_page_is_sent_from_a_file_and_only_a_get_is_refused(method, has_disk, status):
    page, incoming, sent = bytes(range(251)) * 1000, asyncio.Queue(), []
    incoming.put_nowait({"type": "http.request", "body": b"", "more_body": False})

    async def send(message):
        sent.append(message)

    console = Console(lambda *_: HttpResponse(page), config())
    with ThreadPoolExecutor(1) as console._threads, without_memory(has_disk) as spools:
        bridge.run(console(SCOPE | {"method": method}, incoming.get, send))

    assert (sent[0]["status"], spools.call_count) == (status, has_disk)
    assert (b"".join(one.get("body", b"") for one in sent[1:]) == page) == (status == 200)
