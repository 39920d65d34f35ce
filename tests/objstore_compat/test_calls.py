"""Calls written for release 0.3.0 work, beside those written for 0.4.0."""

import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, fields
from importlib import import_module
from unittest.mock import Mock
from uuid import uuid4

import pytest

from objstore_api.dashboard.pages.integrations.targets import TargetForm
from objstore_core.base import clock
from objstore_core.base.config import SECTIONS, Config
from objstore_core.base.hashing.md5 import Md5
from objstore_features.backup.reconcile import Outcome
from objstore_features.namespace.transport.connection import Connection
from storage_nodes.formats.channel import REQUEST, RESPONSE, WRITE_SYNC
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.node import capability
from storage_nodes.node.channel import ChannelServer
from storage_nodes.read.stream import Stream
from tests.support.read_bench import LARGE, reading

NAME = ShardName(uuid4(), 1, 0)


def test_config_needs_no_later_sections():
    expected = Config.from_env({})
    sections = vars(expected).copy()
    del sections["sftp"], sections["outbound"]

    assert Config(**sections) == expected


def test_a_section_needs_only_the_settings_that_depend_on_the_home():
    defaults = Config.from_env({})
    for name, section in SECTIONS.items():
        expected = getattr(defaults, name)
        paths = [one.name for one in fields(section) if "$home" in one.metadata["default"]]

        assert section(**{path: getattr(expected, path) for path in paths}) == expected


def test_outcome_takes_both_orders():
    rest = ([{"key": "a"}], 4, ["drive"], {"tier": "down"}, True, ["note"])

    assert list(asdict(Outcome(1, 2, 3, *rest)).values()) == [1, 2, 0, 3, *rest]
    assert list(asdict(Outcome(1, 2, 9, 3, *rest)).values()) == [1, 2, 9, 3, *rest]
    assert Outcome(1, 2, 9).files_quarantined == 9


def test_md5_blocks_repeat_an_incomplete_block_and_pad_the_last():
    md5, body = Md5(), bytes(range(80))
    padding = b"\x80" + bytes(39) + struct.pack("<Q", 640)

    assert md5.blocks([body[:3], body[3:70]], is_last=False) == body[:70]
    assert md5.blocks([body[70:]], is_last=True) == body[64:] + padding


def test_the_target_form_removes_only_a_stored_token():
    def form(**settings):
        saved = {"address": "example.com", "settings": settings}
        return TargetForm({"remove_token": "on"}, kind="webhook", saved=saved)

    with_token = form(has_token=True)
    with_token.full_clean()

    assert "remove_token" in TargetForm.base_fields
    assert with_token.test_body()["token"] == ""
    assert "remove_token" not in form().fields


async def test_a_connection_takes_received_data():
    connection, body = Connection(), bytes(range(256)) * 2000
    connection.connection_made(Mock())
    connection.begin("GET", b"/", [])

    connection.data_received(b"HTTP/1.1 200 OK\r\nContent-Length: 512000\r\n\r\n" + body[:9])
    connection.data_received(body[9:])

    assert await read_all(connection.read) == body


async def read_all(read):
    content = b""
    while piece := await read():
        content += piece
    return content


async def test_a_stream_reads_with_and_without_an_executor():
    async with reading() as bench:
        reader, extents = bench.segments.reader, await bench.coded(LARGE)
        keywords = {"locateds": extents, "start": 5, "stop": len(LARGE), "refresh": None}
        with ThreadPoolExecutor() as threads:
            for stream in (
                Stream(reader, threads, *keywords.values()),
                Stream(reader, threads, **keywords),
                Stream(reader=reader, threads=threads, **keywords),
                Stream(reader, *keywords.values()),
                Stream(reader=reader, **keywords),
            ):
                assert await read_all(stream.next) == LARGE[5:]


@pytest.mark.parametrize("by_keyword", [False, True])
@pytest.mark.parametrize("release", ["0.3.0", "0.4.0"])
def test_a_channel_writes_to_the_open_file(release, by_keyword):
    slot, find, secret = Mock(uuid=uuid4()), Mock(), bytes(32)
    slot.buffers.reserve = lambda length: length
    last, place = {
        "0.3.0": ({"find_file": find}, "handle"),
        "0.4.0": ({"drive_id": slot.uuid, "files": Mock(find=find)}, (slot.uuid, "handle")),
    }[release]
    granted = capability.issue(
        secret, operation="write", subject=str(slot.uuid), name=NAME, now=clock.timestamp()
    )
    ticket = f"{NAME} handle {granted}".encode()
    args, kwargs = ((), last) if by_keyword else (last.values(), {})

    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as client,
    ):
        client.sendall(REQUEST.pack(WRITE_SYNC, len(ticket), 7, 4) + ticket + b"data")
        client.shutdown(socket.SHUT_WR)
        ChannelServer(listener.accept()[0], None, slot, secret, *args, **kwargs).serve(60)
        assert client.recv(4096, socket.MSG_WAITALL).endswith(RESPONSE.pack(0))

    find.assert_called_once_with(place, NAME)
    slot.present().write.assert_called_once_with(find.return_value, 7, [b"data"], sync=True)


async def test_the_memory_store_keeps_a_shard():
    store = import_module("storage_nodes.stores.memory").MemoryShardStore()

    file = await store.create(NAME, purpose="shard", header=b"head")
    await file.publish()

    assert store.shards == {NAME: b"head"}
