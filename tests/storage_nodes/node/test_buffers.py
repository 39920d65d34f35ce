"""A node with little memory serves bodies in pieces, and gets all of its memory back."""

import asyncio
import threading
from random import Random
from uuid import uuid4

import pytest
from aiohttp import web

from objstore_core.base.errors import DriveFull, NodeUnreachable, ShardCorrupt
from storage_nodes.formats.channel import REQUEST, WRITE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.node import tls
from storage_nodes.node.buffers import PIECE_BYTES
from storage_nodes.node.drive import Drive
from storage_nodes.node.http_door import HttpDoor
from storage_nodes.node.keyfile import NodeKey
from storage_nodes.stores.http import HttpNode, HttpShardStore

SECRET = bytes(32)
CONTENT = Random(1).randbytes(10 * PIECE_BYTES + 1)
over_http = pytest.mark.parametrize("store", ["http"], indirect=True)


async def until(condition):
    async with asyncio.timeout(20):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.01)


@pytest.fixture(params=["http", "http tls", "channel", "channel tls"])
async def store(request, on_disk):
    """Every test ends with a check that nothing is reserved."""
    on_disk.slots.buffers.limit_bytes = 4 * PIECE_BYTES
    door = HttpDoor("node-1", on_disk.slots, NodeKey(cluster=on_disk.cluster, secret=SECRET))
    server = web.AppRunner(door.application())
    await server.setup()
    context = tls.server_context(SECRET, "127.0.0.1") if "tls" in request.param else None
    await web.TCPSite(server, "127.0.0.1", 0, ssl_context=context).start()
    address = f"{'https' if context else 'http'}://127.0.0.1:{server.addresses[0][1]}"
    node = HttpNode(address, secret=SECRET, timeout_s=60)
    made = HttpShardStore(on_disk.identity.drive, node)
    made.read_channels.close()
    made.file_channels.close()
    if "channel" in request.param:
        await until(made.write_channels.pick)
    else:
        made.write_channels.close()
    yield made
    await until(lambda: on_disk.slots.buffers.used_bytes == 0)
    await node.close()
    await server.cleanup()


async def create(store):
    return await store.create(ShardName(uuid4(), 1, 0), purpose="shard")


async def round_trip(store):
    file = await create(store)
    await file.write(0, [CONTENT], sync=True)
    await file.publish()
    return await (await store.open(file.name)).read(0, 2 * len(CONTENT))


def fail_after_first_piece(patch, method, error):
    original = getattr(Drive, method)

    def failing(drive, *args, **kwargs):
        if args[1] if args else kwargs["offset"]:
            raise error
        return original(drive, *args, **kwargs)

    patch.setattr(Drive, method, failing)


async def test_a_large_body_is_written_in_pieces_and_synced_with_the_last(store, monkeypatch):
    writes, original = [], Drive.write

    def write(drive, file, offset, buffers, *, sync):
        writes.append((sum(map(len, buffers)), sync))
        original(drive, file, offset, buffers, sync=sync)

    monkeypatch.setattr(Drive, "write", write)
    assert await round_trip(store) == CONTENT
    assert writes == [(2 * PIECE_BYTES, False)] * 5 + [(1, True)]


async def test_more_bodies_than_fit_are_all_served(store):
    assert await asyncio.gather(*(round_trip(store) for _ in range(8))) == [CONTENT] * 8


async def test_a_write_that_fails_halfway_reports_why_and_spares_the_next(store, monkeypatch):
    channel = store.write_channels.pick()
    with monkeypatch.context() as patch:
        fail_after_first_piece(patch, "write", DriveFull())
        with pytest.raises(DriveFull):
            await round_trip(store)
    assert await round_trip(store) == CONTENT
    assert store.write_channels.pick() is channel


@over_http
async def test_a_read_that_fails_halfway_is_not_taken_for_a_short_file(store, monkeypatch):
    fail_after_first_piece(monkeypatch, "read", ShardCorrupt())
    with pytest.raises(NodeUnreachable):
        await round_trip(store)


async def test_an_abandoned_body_returns_its_memory(store, on_disk):
    file, buffers = await create(store), on_disk.slots.buffers
    if channel := store.write_channels.pick():
        ticket = file._ticket.current()
        channel.request([REQUEST.pack(WRITE, len(ticket), 0, len(CONTENT)), ticket, b"x"]).cancel()
        abandon = channel.close
    else:
        gate = occupy_threads(on_disk)
        writing = asyncio.create_task(file.write(0, [CONTENT * 6]))
        writing.add_done_callback(lambda _: gate.set())
        abandon = writing.cancel
    await until(lambda: buffers.used_bytes)
    held_bytes = buffers.used_bytes
    abandon()
    assert held_bytes <= buffers.limit_bytes


def occupy_threads(on_disk):
    gate = threading.Event()
    for _ in range(8):
        on_disk.slot.pool.submit(gate.wait, 120)
    return gate


@over_http
async def test_probes_are_answered_while_every_thread_of_the_drive_is_busy(store, on_disk):
    gate = occupy_threads(on_disk)
    assert (await store.space()).size_bytes > 0
    assert (await store._node.drives("node-1"))["drives"][0]["state"] == "serving"
    gate.set()
