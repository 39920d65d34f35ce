"""Data channels to a real node, the fast read path over them, and the circuit breaker."""

import asyncio
import json
import socket
import time
from random import Random
from uuid import uuid4

import pytest

from objstore_core.base.errors import (
    CapabilityRefused,
    InvalidArgument,
    NodeUnreachable,
    ShardMissing,
)
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.formats import frames
from storage_nodes.formats.channel import MAX_BYTES, READ, REQUEST, STAT, WRITE
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.located import Located
from storage_nodes.maintenance import encoder
from storage_nodes.node import capability, tls
from storage_nodes.policy import policy
from storage_nodes.stores import channel_pool
from storage_nodes.stores.http import HttpNode, HttpShardStore
from tests.support import compressible, read_bench
from tests.support.nodes import running_node
from tests.support.packed import packed
from tests.support.repository import REPOSITORY

CONTENT = Random(1).randbytes(7_000_001)


@pytest.fixture(scope="module", params=["false", "true"], ids=["plain", "tls"])
def node(request):
    with running_node(drives=12, settings={"OBJSTORE_NODES_TLS": request.param}) as running:
        yield running


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def connected(store):
    await until(lambda: store.read_channels.pick() and store.write_channels.pick())
    return store


@pytest.fixture
async def store(node):
    store = await connected(node.http())
    yield store
    await store.close()


async def stored(store):
    name = ShardName(uuid4(), 1, 0)
    file = await store.create(name, purpose="shard", uncached=True)
    await file.write(0, [CONTENT[:5], b"", memoryview(CONTENT)[5:]], sync=True)
    await file.publish()
    return await store.open(name)


async def test_pipelined_reads_get_their_own_bytes_among_cancelled_and_failed_ones(store):
    reader, gone, chance = await stored(store), await stored(store), Random(2)
    await store.trash(gone.name)
    reads = []
    for _ in range(200):
        offset = chance.randrange(len(CONTENT) + 500_000)
        places = [memoryview(bytearray(chance.choice([1, 4096, 90_000]))) for _ in range(3)]
        reader.start_read(0, [memoryview(bytearray(100))]).cancel()
        reads.append(
            (offset, places, gone.start_read(0, places), reader.start_read(offset, places))
        )
    for offset, places, failing, read in reads:
        with pytest.raises(ShardMissing):
            await failing
        count = await read
        assert b"".join(places)[:count] == CONTENT[offset : offset + sum(map(len, places))]


async def test_a_ticket_covers_one_operation_on_one_segment(store):
    name, other = (await stored(store)).name, (await stored(store)).name
    ticket = store.read_channels.ticket(name).current()
    for operation, given in (
        (WRITE, ticket),
        (STAT, ticket),
        (READ, ticket.replace(str(name).encode(), str(other).encode(), 1)),
    ):
        with pytest.raises(CapabilityRefused):
            await store.read_channels.pick().request(
                [REQUEST.pack(operation, len(given), 0, 0), given]
            )


async def test_requests_on_a_channel_that_breaks_are_repeated(store):
    name, invalid = ShardName(uuid4(), 1, 0), [REQUEST.pack(READ, 0, 0, MAX_BYTES + 1)]
    file = await store.create(name, purpose="pack")
    reader = await store.open(name)
    breaking = [store.write_channels.pick().request(invalid)]
    await file.write(0, [b"kept"], sync=True)
    breaking.append(store.read_channels.pick().request(invalid))
    assert await reader.read(0, 10) == b"kept"
    assert [type(one.exception()) for one in breaking] == [ConnectionError] * 2


async def test_a_node_that_refuses_channels_is_used_over_http(node, monkeypatch):
    monkeypatch.setattr(channel_pool, "PROTOCOL", "objstore-data/99")
    store = node.http()
    assert await (await stored(store)).read(0, len(CONTENT)) == CONTENT
    assert store.write_channels.pick() is None
    await store.close()


async def test_opening_and_reading_a_shard_takes_no_http_request(store, monkeypatch):
    name = (await stored(store)).name
    monkeypatch.setattr(store, "ask", None)
    reader = await store.open(name)
    assert await reader.read(0, reader.size) == CONTENT
    assert await store.stat(ShardName(uuid4(), 1, 0)) is None


async def test_a_channel_is_kept_although_requests_came_while_it_opened(node):
    store = node.http()
    pool = store.read_channels
    pool.pick()
    while not pool._opening.done():
        pool.pick()
        await asyncio.sleep(0)
    assert pool.pick() is not None
    await store.close()


async def test_a_node_of_version_1_is_sent_no_stat_frame(node, monkeypatch):
    monkeypatch.setattr(channel_pool, "VERSION_2", "Never-Announced")
    store = await connected(node.http())
    monkeypatch.setattr(store.read_channels, "stat_ticket", None)
    assert (await stored(store)).size == len(CONTENT)
    await store.close()


async def test_an_ordinary_socket_gets_the_golden_frames(node, store):
    golden = json.loads((REPOSITORY / "tests/golden/data-channel-2.json").read_text())
    secret, address = node.key.secret, store.node.breaker.address
    granted = capability.issue(
        secret, operation="channel", subject=str(store.drive), name=None, now=time.time()
    )
    ticket = store.read_channels.stat_ticket(ShardName(uuid4(), 1, 0)).current()
    frame = golden["stat"].replace("LLLL", len(ticket).to_bytes(2, "little").hex())
    connection = socket.create_connection(address, 60)
    if node.address.startswith("https"):
        connection = tls.client_context(secret).wrap_socket(connection, server_hostname=address[0])
    with connection:
        connection.sendall(
            f"GET /drives/{store.drive}/channel HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\n"
            f"Upgrade: objstore-data/1\r\nAuthorization: Objstore {granted}\r\n\r\n".encode()
        )
        assert connection.recv(999).decode() == golden["accepted"]
        connection.sendall(bytes.fromhex(frame) + ticket)
        assert connection.recv(999) == bytes.fromhex(golden["no such file"])


@pytest.mark.parametrize("fault", ["name", "authority"])
async def test_no_tls_channel_opens_without_a_valid_certificate(node, monkeypatch, fault):
    host, port = "localhost" if fault == "name" else "127.0.0.1", node.address.rpartition(":")[2]
    if fault == "authority":
        monkeypatch.setattr(tls, "client_context", lambda _: tls._trusting((b"another cluster",)))
    monkeypatch.setattr(channel_pool, "_WAIT_FOR_FIRST_S", 60)
    http = HttpNode(f"https://{host}:{port}", secret=node.key.secret, timeout_s=60)
    assert await http.channels("read", node.drives[0]).acquire() is None
    await http.close()


@pytest.mark.parametrize("is_coded", [True, False])
async def test_ranges_are_right_and_damage_is_never_served(node, is_coded):
    http, chance, paths = node.http_node(), Random(3), {}
    async with read_bench.reading() as bench:
        bench.fleet.release = lambda: None  # real drives have no gates
        for number, drive, path in zip(bench.fleet.stores, node.drives, node.paths, strict=False):
            bench.fleet.stores[number], paths[number] = (
                await connected(HttpShardStore(drive, http)),
                path,
            )
        content = CONTENT if is_coded else CONTENT[:700_000]
        places = await bench.coded(content) if is_coded else [await bench.packed(content)]
        for _ in range(20):
            start, stop = sorted(chance.sample(range(len(content)), 2))
            assert await bench.streamed(places, start, stop) == content[start:stop]
        place = places[0]
        for index in (0, 1):
            with (
                paths[place.drives[index]] / ShardName(place.segment_id, place.epoch, index).path
            ).open("r+b") as file:
                file.seek(HEADER_SIZE + 70_000)
                file.write(b"damage")
        assert await bench.streamed(places, 0, len(content)) == content
    await http.close()


@pytest.mark.parametrize(("name", "is_record"), [("ec-2-1", False), ("rep-3", True)])
async def test_compressed_ranges_are_right_and_damage_is_never_served(node, name, is_record):
    http, chance = node.http_node(), Random(4)
    content = compressible.text(chance, size := 1_500_000)
    pack = packed(uuid4(), [(uuid4(), content)])
    space = pack.space if is_record else content
    data = frames.pack(space, pack.segment, frames.MAX_FRAME_BYTES)
    shared = {"epoch": 1, "drives": [1, 2, 3], "cell_size": 128 << 10}
    layout = CodedLayout(
        cluster=pack.cluster, segment=pack.segment, policy=policy(name), size=len(data), **shared
    )
    extent = {"offset": 0, "record_size": size if is_record else None, "skip": 0, "length": size}
    sizes = {"size": len(space), "stored_size": len(data)}
    place = Located(pack.segment, "coded", "stored", policy=name, **shared, **extent, **sizes)
    async with read_bench.reading() as bench:
        bench.fleet.release = lambda: None
        for number, drive in zip(layout.drives, node.drives, strict=False):
            bench.fleet.stores[number] = await connected(HttpShardStore(drive, http))
        await encoder.write(layout, data, bench.fleet.stores)
        for _ in range(10):
            start, stop = sorted(chance.sample(range(size), 2))
            assert await bench.streamed([place], start, stop) == content[start:stop]
        with (node.paths[0] / layout.name(0).path).open("r+b") as file:
            file.seek(HEADER_SIZE + 70_000)
            file.write(b"damage")
        assert await bench.streamed([place], 0, size) == content
    await http.close()


async def test_the_breaker_opens_while_a_host_is_cut_off():
    # Once its backlog is full, a listener drops connection attempts as a cut cable does.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as listener:
        http = HttpNode(
            f"http://127.0.0.1:{listener.getsockname()[1]}", secret=b"k", timeout_s=3600
        )
        with pytest.raises(NodeUnreachable, match="did not answer"):
            await http.drives("node")
        with pytest.raises(NodeUnreachable, match="host is unreachable"):
            await http.drives("node")
        listener.listen(16)
        await until(lambda: not http.breaker.is_open)
        await http.close()


async def file_request(store, name, operation, *, granted=None, arguments=None):
    code, text = json.loads((REPOSITORY / "tests/golden/file-channel-1.json").read_text())[
        operation
    ]
    text, header = (arguments or text).encode(), b"head" if operation == "create" else b""
    ticket = store.file_channels.ticket(name, name.segment.hex, granted or operation).current()
    await until(store.file_channels.pick)
    head = REQUEST.pack(code, len(ticket), len(text), len(text + header))
    await store.file_channels.pick().request([head, ticket, text, header])


async def test_writing_a_shard_takes_no_http_request(store, monkeypatch):
    await until(store.file_channels.pick)
    monkeypatch.setattr(store, "ask", None)
    assert await (await stored(store)).read(0, len(CONTENT)) == CONTENT


async def test_golden_file_frames_need_their_own_capability_and_may_be_repeated(node, store):
    name = ShardName(uuid4(), 1, 0)
    for operation in ("create", "publish", "abandon"):
        with pytest.raises(CapabilityRefused):
            await file_request(store, name, operation, granted="write")
        await file_request(store, name, operation)
        await file_request(store, name, operation)
    assert await (await store.open(name)).read(0, 99) == b"head"
    with pytest.raises(ShardMissing):
        await file_request(store, name, "publish")


async def test_overlapping_creations_leave_one_draft(node, store):
    name, drafts = ShardName(uuid4(), 1, 0), node.paths[0] / "tmp"
    for _ in range(10):
        await asyncio.gather(*(file_request(store, name, "create") for _ in range(8)))
        assert len(list(drafts.glob(f"{name}.*"))) == 1
        await file_request(store, name, "abandon")
    assert not list(drafts.glob(f"{name}.*"))


@pytest.mark.parametrize("arguments", ["{", "[]", '{"size":"x"}', '{"purpose":"pack"}'])
async def test_invalid_file_arguments_are_refused(store, arguments):
    with pytest.raises(InvalidArgument):
        await file_request(store, ShardName(uuid4(), 1, 0), "create", arguments=arguments)


async def test_a_file_begun_on_a_channel_that_breaks_is_published_over_http(node):
    store, name = node.http(), ShardName(uuid4(), 1, 0)
    await until(store.file_channels.pick)
    file = await store.create(name, purpose="shard", header=b"kept")
    breaking = store.file_channels.pick().request([REQUEST.pack(READ, 0, 0, 0)])
    await file.publish()
    assert isinstance(breaking.exception(), ConnectionError)
    assert await (await store.open(name)).read(0, 10) == b"kept"
    await store.close()


async def test_a_node_without_file_channels_keeps_its_data_channels(node, monkeypatch):
    monkeypatch.setattr(channel_pool, "FILES_PROTOCOL", "objstore-files/99")
    store = await connected(node.http())
    assert await (await stored(store)).read(0, len(CONTENT)) == CONTENT
    assert store.file_channels.pick() is None
    assert store.write_channels.pick() is not None
    await store.close()
