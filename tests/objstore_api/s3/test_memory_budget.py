"""Slow, failing and abandoned transfers over real sockets, within a small budget."""

import asyncio
import errno
import hashlib
import random
import re
import socket
import tarfile
from contextlib import asynccontextmanager, closing
from types import SimpleNamespace

import pytest

from benchmarks.client import UNSIGNED, Access, Signer
from objects.ingest import spool, upload
from objects.services.batches import archives
from objects.values.draft import Draft
from objstore_api.s3.gateway import Gateway
from objstore_api.s3.http.acceptor import Acceptor
from objstore_api.s3.http.connections import Connections
from objstore_core.base.config import Config
from objstore_core.base.io import bridge, responses, transfers
from objstore_core.base.io.streams import Whole
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from tests.support.memory import budget_of, is_whole, until, without_memory

MIB = 1 << 20
CONTENT = random.Random(1).randbytes(9 * MIB + 12_345)
SSE = [("x-amz-server-side-encryption", "AES256")]


class Port:
    def __init__(self, api, bucket, number, budget, connections):
        key, self.bucket, self.budget, self.connections = api.key, bucket, budget, connections
        url = f"http://127.0.0.1:{number}"
        self.signer = Signer(
            Access(endpoint=url, access_key=key.access_key, secret_key=key.secret_key)
        )

    async def connect(self):
        return await asyncio.open_connection(self.signer.host, self.signer.port)

    @asynccontextmanager
    async def request(self, method, key, sha256=UNSIGNED, **options):
        reader, writer = await self.connect()
        try:
            writer.write(
                self.signer.head(method, f"/{self.bucket}/{key}", sha256=sha256, **options)
            )
            yield reader, writer
        finally:
            writer.transport.abort()

    async def put(self, key, content, **options):
        async with self.request("PUT", key, length=len(content), **options) as (reader, writer):
            writer.write(content)
            return await head_of(reader)

    async def holds(self, key, content):
        async with self.request("GET", key) as (reader, _):
            assert b"Content-Length: %d\r\n" % len(content) in await head_of(reader)
            return await reader.readexactly(len(content)) == content


def head_of(reader):
    return reader.readuntil(b"\r\n\r\n")


@pytest.fixture
def run(api, bucket, monkeypatch):
    """Runs a scenario with buffers for one large upload, and checks that all memory is returned."""
    for name in ("_LAG_S", "_OPEN_LAG_S", "_CONTENDED_LAG_S", "_CHECK_S"):
        monkeypatch.setattr(upload, name, 0.03)
    monkeypatch.setattr(upload, "SPOOL_BYTES", 3 * MIB)
    monkeypatch.setattr(spool, "_FREE_BYTES", -(1 << 60))

    async def serve(scenario, limit=None):
        settings = {"OBJSTORE_S3_INFLIGHT": "1", "OBJSTORE_S3_QUEUE_TIMEOUT_S": "100"}
        gateway = Gateway(Config.from_env(settings), api.site.store)
        listener, spooled = socket.create_server(("127.0.0.1", 0)), metrics.spooled.value()
        connections = Connections(
            gateway.serve, keep_alive_s=60, head_s=60, stall_s=60, limit=limit
        )
        with budget_of(48 * MIB) as budget, closing(Acceptor(listener, connections, None, {})):
            await scenario(Port(api, bucket, listener.getsockname()[1], budget, connections))
            await until(lambda: not (connections.open or gateway.in_flight))
            assert is_whole(budget)
        assert (gateway._slots.used, metrics.spooled.value()) == (0, spooled)
        assert not connections.idle

    return lambda *arguments: bridge.run(serve(*arguments))


@pytest.mark.parametrize("headers", [[], SSE], ids=["plain", "encrypted"])
@pytest.mark.parametrize("size", [4 * MIB, len(CONTENT)])
def test_a_stalled_upload_holds_no_buffers_and_no_slot(run, size, headers):
    async def scenario(port):
        content, budget = CONTENT[:size], port.budget
        async with port.request("PUT", "slow", length=size, headers=headers) as (reader, writer):
            writer.write(content[: 3 * MIB + 1])
            await until(lambda: budget.written_at and not budget.writes.used)
            assert (budget.transfers.used, budget.uploads.used) == (transfers.UPLOAD_BYTES, 0)
            assert b" 200 " in await port.put("fast", CONTENT)
            writer.write(content[3 * MIB + 1 :])
            assert hashlib.md5(content).hexdigest().encode() in await head_of(reader)
        assert await port.holds("slow", content)

    run(scenario)


@pytest.mark.parametrize("room", [0, 300_000])
@pytest.mark.parametrize("size", [2 * MIB, len(CONTENT)])
def test_an_upload_survives_a_spool_that_runs_out_of_room(run, monkeypatch, size, room):
    write = spool._write

    def limited(file, pieces, offset):
        if offset + sum(map(len, pieces)) > room:
            raise OSError(errno.ENOSPC, "full")
        return write(file, pieces, offset)

    async def scenario(port):
        writes = port.budget.writes
        others = writes.try_take(writes.size)
        putting = asyncio.create_task(port.put("key", CONTENT[:size]))
        await until(lambda: writes.queued)
        others.release()
        assert b" 200 " in await putting
        assert await port.holds("key", CONTENT[:size])

    monkeypatch.setattr(spool, "_write", limited)
    run(scenario)


def test_the_spool_of_an_encrypted_upload_holds_no_plaintext(run, monkeypatch):
    written, write = [], spool._write
    monkeypatch.setattr(spool, "_write", lambda *given: written.extend(given[1]) or write(*given))

    async def scenario(port):
        async with port.request("PUT", "key", length=MIB, headers=SSE) as (_, writer):
            writer.write(b"secret" * 50_000)
            await until(lambda: written)

    run(scenario)
    assert b"secret" not in b"".join(written)


def test_bodies_that_wait_for_one_commit_do_not_block_each_other(run, api):
    async def scenario(port):
        take, how = api.site.store.intake.take, {"policy": "ec-6-3", "ack": "fast"}
        bodies = [Whole(CONTENT[: 5 * MIB]) for _ in range(2)]
        first, second = [await take(body, Draft(), name=new_id(), **how) for body in bodies]
        second.close()
        await first.append_again()
        assert first.stored[0].length == 5 * MIB
        first.close()

    run(scenario)


@pytest.mark.parametrize("name", ["transfers", "uploads"])
def test_large_requests_wait_for_a_full_pool_or_are_refused_before_their_body(run, name):
    async def scenario(port):
        pool, waits = getattr(port.budget, name), {"headers": [("expect", "100-continue")]}
        others = pool.try_take(pool.size)
        port.budget.queue_timeout_s = 0
        async with port.request("PUT", "key", length=2 * MIB, **waits) as (reader, _):
            refusal = await head_of(reader)
        assert refusal.startswith(b"HTTP/1.1 503")
        assert b"retry-after: 1" in refusal.lower()

        port.budget.queue_timeout_s = 100
        queued = asyncio.create_task(port.put("key", CONTENT[: 2 * MIB]))
        await until(lambda: pool.queued)
        assert b" 200 " in await port.put("small", b"abc")
        assert await port.holds("small", b"abc")
        others.release()
        assert b" 200 " in await queued

    run(scenario)


def test_an_archive_is_refused_before_any_entry_is_stored(run):
    archive = b""
    for name, size in (("small", 512), ("large", 128 << 10)):
        entry = tarfile.TarInfo(name)
        entry.size = size
        archive += entry.tobuf() + CONTENT[:size]

    async def scenario(port):
        others = port.budget.transfers.try_take(port.budget.transfers.size)
        port.budget.queue_timeout_s = 0
        headers = [("x-amz-meta-snowball-auto-extract", "true")]
        assert b" 503 " in await port.put("all.tar", archive + bytes(1024), headers=headers)
        others.release()
        async with port.request("HEAD", "small") as (reader, _):
            assert b" 404 " in await head_of(reader)

    run(scenario)


def test_documents_that_strangers_only_announce_leave_room_for_transfers(run, api, bucket):
    assert api.s3("PUT", f"/{bucket}?acl", b"", {"x-amz-acl": "public-read"}).status == 200

    async def scenario(port):
        head = (
            f"POST /{port.bucket}?delete HTTP/1.1\r\nHost: 127.0.0.1\r\n"
            f"Content-MD5: {'A' * 22}==\r\nContent-Length: {3 * MIB}\r\n\r\n"
        )
        budget, writers = port.budget, [(await port.connect())[1] for _ in range(5)]
        for writer in writers:
            writer.write(head.encode())
        await until(lambda: budget.transfers.queued or budget.documents.queued == 4)
        assert budget.transfers.used == 6 * MIB
        assert b" 200 " in await port.put("key", CONTENT[:MIB])
        for writer in writers:
            writer.close()

    run(scenario)


@pytest.mark.parametrize("seed", range(2))
def test_the_budget_is_whole_after_completed_failed_and_abandoned_transfers(run, seed):
    async def transfer(port, number):
        chance, key = random.Random(seed * 100 + number), f"key-{number}"
        content = CONTENT[: chance.choice([30_000, 700_000, 3 * MIB, len(CONTENT)])]
        fate = ("completed", "wrong digest", "abandoned", "half read")[number % 4]
        options = {"length": len(content), "headers": chance.choice([[], SSE])}
        digest = hashlib.sha256(b"" if fate == "wrong digest" else content).hexdigest()
        cuts = sorted(chance.sample(range(len(content)), 4))
        async with port.request("PUT", key, digest, **options) as (reader, writer):
            for start, stop in zip([0, *cuts], cuts, strict=False):
                writer.write(content[start:stop])
                await asyncio.sleep(chance.choice([0, 0.1]))
            if fate == "abandoned":
                return
            writer.write(content[cuts[-1] :])
            assert (b" 400 " if fate == "wrong digest" else b" 200 ") in await head_of(reader)
        if fate == "completed":
            assert await port.holds(key, content)
        elif fate == "half read":
            async with port.request("GET", key) as (reader, _):
                await head_of(reader)
                assert await reader.readexactly(cuts[1]) == content[: cuts[1]]

    run(lambda port: asyncio.gather(*(transfer(port, number) for number in range(20))))


def test_at_the_limit_the_longest_idle_connection_is_closed(run):
    async def ask(reader, writer):
        writer.write(b"HEAD /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        return b" 200 " in await head_of(reader)

    async def scenario(port):
        async with port.request("PUT", "key", length=2) as (busy_reader, busy_writer):
            older, longest_idle = await port.connect(), await port.connect()
            assert await ask(*longest_idle)
            assert await ask(*older)

            newcomer = await port.connect()
            assert await ask(*newcomer)

            assert await longest_idle[0].read() == b""
            assert await ask(*older)
            busy_writer.write(b"ab")
            assert b" 200 " in await head_of(busy_reader)
        for _, writer in (older, longest_idle, newcomer):
            writer.close()

    run(scenario, 3)


def test_a_newcomer_is_closed_only_if_all_connections_are_busy(run):
    async def scenario(port):
        async with port.request("PUT", "key", length=MIB):
            await until(lambda: port.budget.transfers.used)
            reader, writer = await port.connect()
            assert await reader.read() == b""
            writer.close()

    run(scenario, 1)


@pytest.mark.parametrize("has_disk", [True, False])
def test_a_listing_without_memory_is_sent_from_a_file_or_refused(run, monkeypatch, has_disk):
    disk = SimpleNamespace(total=1 << 30, free=has_disk << 40)
    monkeypatch.setattr(responses, "shutil", SimpleNamespace(disk_usage=lambda _: disk))

    async def listing(port):
        async with port.request("GET", "") as (reader, _):
            length = re.search(rb"Content-Length: (\d+)", await head_of(reader))[1]
            return await reader.readexactly(int(length))

    async def scenario(port):
        for number in range(64):
            await port.put(f"{number:01000}", b"")
        expected = await listing(port)
        others = [pool.try_take(pool.size) for pool in (port.budget.reads, port.budget.transfers)]
        body = await listing(port)
        assert body == expected if has_disk else b"SlowDown" in body
        for one in others:
            one.release()

    run(scenario)


def test_an_archive_writes_no_more_entries_at_once_than_it_is_charged_for(run, monkeypatch):
    archive, seen = b"", []
    for number in range(12):
        entry = tarfile.TarInfo(str(number))
        entry.size = MIB
        archive += entry.tobuf() + CONTENT[:MIB]

    async def scenario(port):
        async def put(unpacking, key, *_):
            seen.append((len(unpacking._writes), port.budget.transfers.used))

        monkeypatch.setattr(archives._Unpacking, "_put", put)
        headers = [("x-amz-meta-snowball-auto-extract", "true")]
        assert b" 200 " in await port.put("all.tar", archive + bytes(1024), headers=headers)

    run(scenario)
    assert len(seen) == 12
    assert all(entries <= 4 and charged >= 10 * MIB for entries, charged in seen)


@pytest.mark.parametrize("has_disk", [True, False])
def test_swift_sends_a_listing_from_a_file_or_refuses_it(api, bucket, has_disk):
    for number in range(66):
        api.s3("PUT", f"/{bucket}/{number:01000}")
    expected = api.swift("GET", f"/{bucket}", expect=200).body

    with without_memory(has_disk) as spools:
        response = api.swift("GET", f"/{bucket}", expect=200 if has_disk else 503)

    assert spools.call_count == has_disk
    assert (response.body == expected) == has_disk
    assert int(response["content-length"]) == len(response.body)
