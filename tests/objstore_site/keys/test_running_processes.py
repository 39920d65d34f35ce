"""What a process that is already running accepts while its key files change."""

import asyncio
from types import SimpleNamespace
from uuid import uuid4

import pytest

from objects.services.presign import MAX_EXPIRES_S, other_signing_secrets, signing_secret
from objstore_core.base import clock, crypto, key_files
from objstore_core.base.config import override
from objstore_core.base.errors import CapabilityRefused, ShardMissing
from objstore_core.base.key_files import Kind
from storage_nodes.formats.channel import READ, REQUEST
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.stores.http import HttpNode
from tests.support.nodes import running_node


@pytest.fixture
def master(tmp_path):
    path = tmp_path / "master.key"
    crypto.key_file(path)
    with override(crypto={"master_key_file": path}):
        yield path


@pytest.mark.parametrize(("age_s", "is_valid"), [(-600, True), (600, False)])
def test_an_old_master_key_verifies_urls_only_while_they_can_last(
    master, monkeypatch, age_s, is_valid
):
    monkeypatch.setattr(key_files, "RELOAD_S", 0)
    caller = SimpleNamespace(key_id=f"token:{uuid4()}")
    old, keys = signing_secret(caller), key_files.read(Kind.MASTER, master).staged()
    key_files.install(Kind.MASTER, master, keys)
    assert signing_secret(caller) == old
    [new] = other_signing_secrets(caller)

    key_files.install(Kind.MASTER, master, keys.finished(clock.timestamp() - MAX_EXPIRES_S - age_s))
    assert signing_secret(caller) == new
    assert other_signing_secrets(caller) == ([old] if is_valid else [])
    with override(crypto={"accept_old_signatures": False, "master_key_file": master}):
        assert other_signing_secrets(caller) == []


@pytest.mark.parametrize("text", ["", "ab" * 32, '{"version": 3}'])
def test_a_damaged_or_unrelated_file_does_not_replace_the_key_in_use(master, text):
    sealed = crypto.seal(b"secret", "test")
    master.write_text(text)
    assert crypto.is_current(sealed, "test")


async def test_an_open_channel_stops_accepting_the_old_node_key():
    with running_node() as node:
        client = HttpNode(node.address, secret=bytes(node.key.secret), timeout_s=60)
        pool = client.channels("read", node.drives[0])
        ticket = pool.ticket(ShardName.parse(f"{uuid4().hex}.1.0")).current()
        while (channel := pool.pick()) is None:  # noqa: ASYNC110
            await asyncio.sleep(0.01)

        async def refusal():
            request = REQUEST.pack(READ, len(ticket), 0, 1) + ticket
            with pytest.raises((ShardMissing, CapabilityRefused)) as raised:
                await channel.request([request], [memoryview(bytearray(1))])
            return raised.value

        try:
            assert isinstance(await refusal(), ShardMissing)
            path = node.home / "keys" / "node.key"
            key_files.install(Kind.NODE, path, key_files.read(Kind.NODE, path).staged().finished(0))
            while isinstance(error := await refusal(), ShardMissing):  # noqa: ASYNC110
                await asyncio.sleep(0.05)
            assert "not signed with this cluster's key" in error.message
        finally:
            await client.close()
