"""Greets the absent hosts of the roster, which may be wiped and may not list this one."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

import msgspec

from objstore_core.base.config import Config
from objstore_site.discovery import channel
from objstore_site.discovery.messages import Greeting, State
from objstore_site.failover import founding
from objstore_site.failover.reports import read_view

GREET_EVERY_S = 2.0
_THREADS = 32


async def greet_absent_hosts(config: Config) -> None:
    """Run until cancelled. It sends nothing while all hosts answer."""
    pending: dict[str, Future[None]] = {}
    # Slow look-ups of absent names must not use up the agent's own threads.
    threads = ThreadPoolExecutor(_THREADS)
    try:
        while True:
            pending = {address: one for address, one in pending.items() if not one.done()}
            if view := read_view(config.home):
                absent = {host.address for host in view.roster.hosts if host.name not in view.up}
                for address in absent - pending.keys():
                    pending[address] = threads.submit(_greet, config, address)
            await asyncio.sleep(GREET_EVERY_S)
    finally:
        threads.shutdown(wait=False, cancel_futures=True)


def _greet(config: Config, address: str) -> None:
    settings, hosts = config.cluster, founding.listed_hosts(config)
    own = msgspec.json.encode(Greeting(address=settings.listed_as, hosts=hosts, state=State.MEMBER))
    with suppress(OSError, channel.WrongSecret):
        asyncio.run(channel.ask(address, settings.discovery_port, settings.secret, own))
