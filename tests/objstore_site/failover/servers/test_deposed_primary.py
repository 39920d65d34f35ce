"""A primary stops before another can be promoted, and only a dead one loses its lease early."""

import asyncio
import json
import socket
import struct
from contextlib import suppress

from msgspec.structs import replace

from objstore_site.failover.etcd import LEADER, PATRONI_CONFIG, Entry, EtcdError
from objstore_site.failover.fencing import Fence
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Profile, Role
from objstore_site.failover.witness import Witness
from tests.support.hosts import loopback_network
from tests.support.postgres_servers import crash, execute


class Etcd:
    leader, left_s, is_paused, is_down = "node-1", 19, False, False

    def use(self, addresses):
        pass

    async def read(self, *keys):
        if self.is_down:
            raise EtcdError
        settings = json.dumps({"pause": self.is_paused}).encode()
        return {LEADER: Entry(self.leader.encode(), 1, 7), PATRONI_CONFIG: Entry(settings, 1)}

    async def lease_left_s(self, lease):
        return self.left_s


class AnsweringPatroni:
    async def call(self, method, path):
        return b'{"failsafe_mode_is_active": true}'


async def test_the_fence_goes_by_the_lease_although_patroni_answers(site, server, monkeypatch):
    now, stops = [0.0], []
    monkeypatch.setattr("objstore_site.failover.fencing.monotonic", lambda: now[0])
    others = [Host(profile=Profile(name=name, address=name), role=Role.VOTER) for name in "bc"]
    roster = site.stored_roster()
    roster = replace(roster, anchor="", hosts=(*roster.hosts, *others))
    own = {site.name: Report(profile=site.profile, roster=roster, wal_timeline=1)}
    followers = {
        one.name: Report(profile=one.profile, roster=roster, is_streaming=True) for one in others
    }

    async def is_stopped(after_s, reports=None, **faults):
        etcd = Etcd()
        fence = Fence(site, etcd, AnsweringPatroni())
        monkeypatch.setattr(fence, "_stop", lambda: stops.append(fence))
        etcd.is_paused = faults.get("is_paused", False)
        await fence.check(roster, own)
        vars(etcd).update(faults)
        for _ in range(after_s):
            now[0] += 1
            await fence.check(roster, own | (reports or {}))
        return fence in stops

    assert not await is_stopped(60)
    assert await is_stopped(1, followers, left_s=3)
    assert await is_stopped(1, leader="b")
    assert not await is_stopped(14, is_down=True)
    assert await is_stopped(16, is_down=True)
    assert not await is_stopped(60, followers, is_down=True)
    assert not await is_stopped(60, left_s=0, is_paused=True)
    successor = Report(profile=others[0].profile, roster=roster, is_primary=True, wal_timeline=2)
    assert await is_stopped(1, {"b": successor}, is_down=True)
    assert not await is_stopped(1, {"b": replace(successor, wal_timeline=1)}, is_down=True)

    etcd = Etcd()
    etcd.left_s = 0
    await Fence(site, etcd, AnsweringPatroni()).check(roster, own)
    server.process.wait(120)


async def test_a_reset_by_a_firewall_is_not_taken_for_the_primarys_death(site, primary):
    address, behind_firewall, clients = site.membership.address, f"{loopback_network()}.2", []

    async def copy(reader, writer):
        with suppress(OSError):
            while chunk := await reader.read(65536):
                writer.write(chunk)

    async def forward(reader, writer):
        clients.append(writer)
        answers, requests = await asyncio.open_connection(address, 5432)
        await asyncio.gather(copy(reader, requests), copy(answers, writer))

    async def until_disconnected(witness, at):
        while True:
            verdict = await witness.saw_exit(at, may_connect=False)
            if witness._connection is None:
                return verdict
            await asyncio.sleep(0.05)

    async def connected(at):
        witness = Witness(site)
        while witness._connection is None:
            assert not await witness.saw_exit(at, may_connect=True)
        return witness

    firewall = await asyncio.start_server(forward, behind_firewall, 5432)
    cut_off, direct = await connected(behind_firewall), await connected(address)
    firewall.close()
    for client in clients:
        with suppress(OSError):
            reset = struct.pack("ii", 1, 0)
            client.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, reset)
        client.transport.abort()
    assert not await until_disconnected(cut_off, behind_firewall)
    assert execute(primary, "SELECT true")

    crash(primary)
    assert await until_disconnected(direct, address)
