"""The agent's process and its HTTP interface, which only hosts of the cluster can use."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from importlib import import_module

import aiohttp
import msgspec
from aiohttp import web
from msgspec.structs import replace

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest, StoreError
from objstore_core.base.observability import logs
from objstore_site.embedded import programs
from objstore_site.failover import certificates, members, write_test
from objstore_site.failover.agent import Agent
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.etcd import EtcdError
from objstore_site.failover.reports import Report, view_file
from objstore_site.failover.roster import Roster
from objstore_site.failover.rotation import Step
from objstore_site.failover.site import Site
from objstore_site.system.network import listening_ip


class Endpoints:
    """Every request is answered with the agent's report, or with the reason for a refusal."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent

    async def handle(self, request: web.Request) -> web.Response:
        agent, body = self._agent, await request.read()
        try:
            match request.match_info["operation"]:
                case "report":
                    pass
                case "exchange":
                    agent.peers.record(msgspec.json.decode(body, type=Report))
                case "adopt":
                    agent.adopt(msgspec.json.decode(body, type=Roster))
                case "disk-fault":
                    agent.disk_faults.record(*msgspec.json.decode(body, type=tuple[str, str]))
                case "check":
                    await self.check()
                case "test-home":
                    await asyncio.to_thread(write_test.require_writable, agent.site.directory)
                case "enable-ha":
                    await agent.enable_ha()
                case "remove":
                    await agent.remove(msgspec.json.decode(body, type=str))
                case "rotate":
                    await agent.rotate(msgspec.json.decode(body, type=Step))
                case "fetch-postgresql":
                    await _fetch_postgresql(msgspec.json.decode(body, type=int))
                case _:
                    raise web.HTTPNotFound
        except msgspec.DecodeError as error:
            return web.Response(status=400, text=str(error))
        except StoreError as error:
            return web.Response(status=409, text=error.message)
        except EtcdError as error:
            return web.Response(status=503, text=f"etcd refused or is unreachable: {error}")
        return web.Response(body=msgspec.json.encode(agent.report()))

    async def check(self) -> None:
        """Find out whether this host could become a member."""
        agent = self._agent
        if not (agent.roster.is_ha and agent.host.is_member):
            obstacle = await asyncio.to_thread(members.obstacle, agent.site, agent.roster)
            agent.profile = replace(agent.profile, obstacle=obstacle)


async def _fetch_postgresql(major: int) -> None:
    try:
        await asyncio.to_thread(programs.postgresql, major)
    except RuntimeError as error:
        raise InvalidRequest(str(error)) from None


def _listening_socket(site: Site) -> socket.socket:
    """On the configured port or, as for a second home on one machine, on any free one."""
    ip = listening_ip(site.membership.address)
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    with suppress(OSError):
        return socket.create_server((ip, site.config.cluster.agent_port), family=family)
    return socket.create_server((ip, 0), family=family)


def _client_session(site: Site) -> aiohttp.ClientSession:
    """For other agents, etcd and Patroni, which are never reached through a proxy."""
    connector = aiohttp.TCPConnector(
        ssl=certificates.client_context(site.membership, site.rotation), limit=0, ttl_dns_cache=5
    )
    return aiohttp.ClientSession(connector=connector, trust_env=False)


async def _serve(site: Site) -> None:
    listener = _listening_socket(site)
    async with _client_session(site) as session:
        agent = Agent(site, replace(site.profile, agent_port=listener.getsockname()[1]), session)
        await agent.positions.update(DatabaseState(), agent.roster.epoch)
        endpoints = Endpoints(agent)
        if agent.roster.is_ha:
            await endpoints.check()
        application = web.Application(client_max_size=8 << 20)
        application.router.add_post("/{operation}", endpoints.handle)
        runner = web.AppRunner(application, access_log=None)
        await runner.setup()
        context = certificates.server_context(site.membership, site.rotation)
        await web.SockSite(runner, listener, ssl_context=context).start()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(agent.watch())
            tasks.create_task(agent.watch_for_damage())
            tasks.create_task(agent.watch_silent_hosts())
            tasks.create_task(agent.keep_members_safe())
            if site.config.cluster.listed_as and site.config.cluster.secret:
                # By name: hosts that joined by token need nothing of what it loads.
                responder = import_module("objstore_site.discovery.responder")
                tasks.create_task(responder.serve(site.config))
                greeter = import_module("objstore_site.discovery.greeter")
                tasks.create_task(greeter.greet_absent_hosts(site.config))
            if not site.has_own_redis:
                await agent.relay.listen(site.relay_socket)
                tasks.create_task(agent.follow_redis())


def main() -> None:
    """`python -m objstore_site.failover`, which the runner starts."""
    logs.set_up("agent", config().logs.level)
    site = Site.of(config())
    assert site is not None
    view_file(site.config.home).unlink(missing_ok=True)
    asyncio.run(_serve(site))


if __name__ == "__main__":
    main()
