"""A tier on an SFTP server: host keys, failed deletes and a server that hangs."""

import asyncio
import stat

import paramiko
import pytest

from buckets.models import StorageClass
from objects.models import RemoteCopy
from objects.services.tiers import control
from objects.tiers import remote
from objects.tiers.backends import sftp
from objstore_core.base.errors import InvalidArgument, TierUnavailable
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from tests.support.in_process.tiered import CONTENT, Tiered, collect, run_pass
from tests.support.nodes import wait_until
from tests.support.sftp import new_host_key, sftp_server
from tests.support.small_faults import fail_lookups


@pytest.fixture
def server(tmp_path):
    with sftp_server(tmp_path) as running:
        yield running


def text(key):
    return f"{key.get_name()} {key.get_base64()}"


def add(server, **options):
    options = server.options | options
    name = f"s{random_hex(8)}"
    return control.add(name, backend="sftp", options=options, read_through=True, actor="test").name


@pytest.fixture
def tiered(api, server, tmp_path):
    made = Tiered(api, tmp_path / "unused")
    made.cold, made.path = add(server, host_key=text(server.key)), tmp_path / "tier"
    yield made
    made.forget()


def test_an_unknown_or_wrong_host_key_is_refused_before_the_password_is_sent(site, server):
    with pytest.raises(InvalidArgument, match="host key") as refusal:
        add(server)
    assert f'host_key="{text(server.key)}"' in refusal.value.message
    with pytest.raises(InvalidArgument, match="BadHostKey"):
        add(server, host_key=text(new_host_key()))
    with pytest.raises(InvalidArgument, match="must look like"):
        add(server, host_key="not a key")
    assert server.logins == 0

    (server.root / "known_hosts").write_text(f"[127.0.0.1]:{server.port} {text(server.key)}\n")
    assert add(server)


def test_objects_are_archived_privately_and_a_failed_delete_is_retried(tiered, server):
    tiered.archive("a")
    (blob,) = tiered.blobs()
    assert tiered.s3("GET", "a").body == CONTENT
    assert [stat.S_IMODE(one.stat().st_mode) for one in (blob, blob.parent)] == [0o600, 0o700]
    tiered.s3("DELETE", "a", expect=204)

    server.refuses_deletes = True
    assert "PermissionError" in collect()
    assert RemoteCopy.objects.filter(tier_id=tiered.cold).exists()

    server.refuses_deletes = False
    assert (collect(), tiered.blobs()) == ("", [])


def test_a_tier_that_refuses_deletes_must_be_declared_immutable(site, server):
    server.refuses_deletes, options = True, server.options | {"host_key": text(server.key)}
    with pytest.raises(InvalidArgument, match="declared immutable"):
        control.add("WORM", backend="sftp", options=options, actor="test")
    assert control.add("WORM", backend="sftp", options=options, immutable=True, actor="test")


def test_a_tier_of_an_earlier_release_stays_readable_and_has_its_key_pinned(tiered, server):
    tiered.archive("a", b"x")
    row = StorageClass.objects.filter(name=tiered.cold)
    row.update(options=remote.seal_options(tiered.cold, server.options), host_key=None)

    assert tiered.s3("GET", "a").body == b"x"
    assert row.get().host_key == text(server.key)

    server.key, logins = new_host_key(), server.logins
    remote.connect.cache_clear()
    assert "BadHostKey" in run_pass("scrub_remote")
    assert server.logins == logins
    control.update(tiered.cold, options=server.options | {"host_key": text(server.key)}, actor="t")
    assert tiered.s3("GET", "a").body == b"x"


def test_a_server_that_hangs_is_cut_off(server, monkeypatch):
    tier = remote.RemoteTier("HANGS", "sftp", server.options, text(server.key))
    bridge.run(tier.prepare())
    server.answers.clear()
    monkeypatch.setattr(remote, "SHORT_TIMEOUT_S", 0.5)

    with pytest.raises(TierUnavailable, match="did not answer"):
        bridge.run(tier.check())

    wait_until(lambda: not any(transport.is_active() for transport in server.transports))


def test_many_calls_at_once_log_in_a_few_at_a_time(server, monkeypatch):
    bridge.run(remote.RemoteTier("BUSY", "sftp", server.options, text(server.key)).prepare())
    tier = remote.RemoteTier("BUSY", "sftp", server.options, text(server.key))
    connect, under_way, seen = paramiko.SSHClient.connect, set(), []

    def counted(client, *arguments, **options):
        under_way.add(client)
        seen.append(len(under_way))
        connect(client, *arguments, **options)
        under_way.remove(client)

    async def check_all():
        await asyncio.gather(*(tier.check() for _ in range(12)))

    monkeypatch.setattr(paramiko.SSHClient, "connect", counted)
    bridge.run(check_all())

    assert max(seen) <= sftp.MAX_HANDSHAKES


def test_unreadable_known_hosts_do_not_make_a_server_a_new_one(server, monkeypatch):
    storage = sftp.TierSFTPStorage(**server.options)
    storage.trusts_first_key = True
    fail_lookups(monkeypatch, server.root / "known_hosts")

    with pytest.raises(OSError, match="Input/output"):
        storage.interruptible()

    assert server.logins == 0
