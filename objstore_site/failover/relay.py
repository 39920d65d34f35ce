"""Forwards a local Unix socket to the Redis that the cluster uses at the moment.

Every member runs a Redis of its own. All hosts use the one beside the primary, or else the first
that answers. Hosts that disagree for a while lose nothing: each has a dispatcher and workers, and
job ids left in an abandoned Redis are sent again.
"""

from __future__ import annotations

import asyncio
import logging
import re
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from objstore_site.failover.roster import Host
from objstore_site.home.membership import REDIS_PORT

log = logging.getLogger("objstore_site.ha.relay")

_TIMEOUT_S = 1.0
# The Redis in use may be late this often in a row before another is chosen.
_LATE_ANSWERS = 2
_PASSWORD = re.compile(rb"(?<=\$48\r\n)[0-9a-f]{48}(?=\r\n)")
_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class RedisRelay:
    def __init__(self, password: str, context: Callable[[], ssl.SSLContext | None]) -> None:
        self.target: Host | None = None
        self._password = password
        self._context = context
        self._late = 0
        self._writers: set[asyncio.StreamWriter] = set()

    async def listen(self, path: Path) -> asyncio.Server:
        server = await asyncio.start_unix_server(self._serve, path, backlog=1024)
        path.chmod(0o600)
        return server

    async def choose(self, candidates: Sequence[Host]) -> None:
        """Use the first that answers. A change closes all connections, so clients reconnect."""
        for host in candidates:
            if await self._is_usable(host):
                if self.target is None or self.target.address != host.address:
                    log.info("Using the Redis on %s", host.name)
                    for writer in list(self._writers):
                        writer.transport.abort()
                self.target = host
                return

    async def _is_usable(self, host: Host) -> bool:
        is_current = self.target is not None and self.target.address == host.address
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                reader, writer = await self._connect(host)
                try:
                    writer.write(f"AUTH {self._password}\r\n".encode())
                    answers = await reader.readline() == b"+OK\r\n"
                finally:
                    writer.close()
        except TimeoutError:
            self._late += is_current
            return is_current and self._late <= _LATE_ANSWERS
        except OSError, ValueError:
            return False
        if answers:
            self._late = 0
        return answers

    async def _connect(self, host: Host) -> _Streams:
        return await asyncio.open_connection(host.address, REDIS_PORT, ssl=self._context())

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ends = {writer}
        self._writers |= ends
        try:
            if self.target is not None:
                async with asyncio.timeout(2 * _TIMEOUT_S):
                    answers, requests = await self._connect(self.target)
                ends.add(requests)
                self._writers |= ends
                # A client that was started before a rotation logs in with the former password.
                # Only this home's account can open the socket, so the password protects nothing.
                login = await reader.read(1 << 16)
                requests.write(_PASSWORD.sub(self._password.encode(), login, count=1))
                await asyncio.gather(_copy(reader, requests), _copy(answers, writer))
        except (OSError, TimeoutError) as error:
            log.debug("Redis is unreachable: %r", error)
        finally:
            self._writers -= ends
            for end in ends:
                end.close()


async def _copy(source: asyncio.StreamReader, destination: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while chunk := await source.read(1 << 16):
            destination.write(chunk)
            await destination.drain()
    destination.close()
