"""The connections of one event loop to one cell, and whether that cell answers."""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Awaitable
from time import monotonic
from typing import TypeVar

from objstore_core.base.config import config
from objstore_core.base.errors import CellUnavailable
from objstore_features.namespace import membership
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import trust
from objstore_features.namespace.transport.connection import Connection

log = logging.getLogger("objstore_namespace.transport.pool")

T = TypeVar("T")

PROBE_PATH = b"/v1/alive"
_CONNECT_S = 3.0
_PROBE_S = 5.0
# While a response is awaited, the cell is probed this often. A busy cell may take any time.
_SUSPECT_AFTER_S = 2.0
_PROBE_DOWN_EVERY_S = 0.5
# A cell that nobody has asked for this long is no longer probed, and gets a fresh chance.
_FORGET_DOWN_S = 60.0
_IDLE_S = 20.0
_MAX_IDLE = 256
_REFUSED = "Its address leads to another cell, or it has another secret."
_LOOPBACK_FOR = {"": "localhost", "*": "localhost", "0.0.0.0": "127.0.0.1", "::": "::1"}


class Pool:
    """Once a cell is found down, requests fail at once until a probe gets through."""

    def __init__(
        self, cell: str, addresses: tuple[str, ...], authority: str, credential: bytes
    ) -> None:
        self.cell, self.credential = cell, credential
        self._addresses = random.sample(addresses, len(addresses))
        self._tls = trust.client_context(authority)
        self._idle: list[Connection] = []
        self._probe: asyncio.Task[bool] | None = None
        self._recovery: asyncio.Task[None] | None = None
        self._alive_at = self._asked_at = 0.0
        self._reason = ""

    def unavailable(self) -> CellUnavailable:
        return CellUnavailable(f"The cell {self.cell} is unreachable. Try again later.")

    @property
    def reason(self) -> str:
        """Why the last attempt failed. For operators: it names addresses."""
        return self._reason

    async def take(self) -> Connection:
        """Raises `CellUnavailable`, in which case nothing was sent."""
        self._asked_at = monotonic()
        if self._recovery is not None:
            raise self.unavailable()
        while self._idle:
            connection = self._idle.pop()
            if not connection.is_closed and self._asked_at - connection.idle_since < _IDLE_S:
                return connection
            connection.close()
        try:
            return await self._connect()
        except ConnectionError:
            self._mark_down()
            raise self.unavailable() from None

    def give_back(self, connection: Connection) -> None:
        if connection.is_reusable and len(self._idle) < _MAX_IDLE:
            connection.idle_since = monotonic()
            self._idle.append(connection)
        else:
            connection.close()

    async def wait(self, connection: Connection, awaited: Awaitable[T]) -> T:
        """Wait for the peer for as long as it answers probes."""
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle | None

        def checked(probe: asyncio.Task[bool]) -> None:
            nonlocal timer
            if timer is not None and (probe.cancelled() or not probe.result()):
                connection.close()
            elif timer is not None:
                timer = loop.call_later(_SUSPECT_AFTER_S, check)

        def check() -> None:
            self._probing().add_done_callback(checked)

        timer = loop.call_later(_SUSPECT_AFTER_S, check)
        try:
            return await awaited
        except ConnectionError:
            raise self.unavailable() from None
        finally:
            assert timer is not None
            timer.cancel()
            timer = None

    async def is_alive(self) -> bool:
        """Whether the cell and its database answer."""
        self._asked_at = monotonic()
        if self._recovery is not None:
            return False
        return self._asked_at - self._alive_at < 1 or await asyncio.shield(self._probing())

    def _probing(self) -> asyncio.Task[bool]:
        if self._probe is None or self._probe.done():
            self._probe = asyncio.create_task(self._run_probe())
        return self._probe

    async def _run_probe(self) -> bool:
        connection = None
        try:
            connection = await self._connect()
            headers = [(b"host", b"cell"), (trust.HEADER, self.credential)]
            connection.begin("GET", PROBE_PATH, headers)
            async with asyncio.timeout(_PROBE_S):
                status = (await connection.head()).status
            if status == 204:
                self._alive_at = monotonic()
                return True
            self._reason = _REFUSED if status == 403 else "Its database is down."
        except ConnectionError, TimeoutError:
            self._reason = self._reason if connection is None else "It does not answer."
        finally:
            if connection is not None:
                connection.close()
        if (successor := self._successor()) is not None and await successor.is_alive():
            return True
        self._mark_down()
        return False

    def _successor(self) -> Pool | None:
        """After a rotation of the secret, it vouches for the cell to requests that still wait."""
        here = membership.current
        if here is None or self.cell not in here.cells:
            return None
        return (
            None
            if trust.credential(here, self.cell) == self.credential
            else pool_of(here, self.cell)
        )

    def _mark_down(self) -> None:
        while self._idle:
            self._idle.pop().close()
        if self._recovery is None:
            log.warning("Cell is unreachable", extra={"cell": self.cell, "why": self._reason})
            self._recovery = asyncio.create_task(self._await_recovery())

    async def _await_recovery(self) -> None:
        try:
            while monotonic() - self._asked_at < _FORGET_DOWN_S:
                await asyncio.sleep(_PROBE_DOWN_EVERY_S)
                if await self._probing():
                    log.info("Cell is reachable again", extra={"cell": self.cell})
                    return
        finally:
            self._recovery = None

    async def _connect(self) -> Connection:
        """Each process prefers a random address. One that fails is tried last from then on."""
        loop = asyncio.get_running_loop()
        for address in list(self._addresses):
            host, _, port = address.rpartition(":")
            try:
                async with asyncio.timeout(_CONNECT_S):
                    _, connection = await loop.create_connection(
                        Connection, host.strip("[]"), int(port), ssl=self._tls, server_hostname=""
                    )
            except OSError as error:
                self._reason = f"{address}: {error.strerror or str(error) or 'timed out'}."
                self._addresses.remove(address)
                self._addresses.append(address)
            else:
                return connection
        raise ConnectionRefusedError(self._reason)


_pools: dict[tuple[asyncio.AbstractEventLoop, tuple[bytes, ...], str, tuple[str, ...]], Pool] = {}


def pool_of(here: Membership, cell: str, *, or_locally: bool = True) -> Pool:
    """The pool of the running event loop.

    A cell that is cut off may not reach its own addresses, so it also tries this host's port.
    """
    if cell not in here.cells:
        raise CellUnavailable(f"The cell {cell} is not known here yet. Try again later.")
    addresses = here.cells[cell].addresses
    if cell == here.cell and or_locally:
        addresses = (*addresses, _local_address())
    key = (asyncio.get_running_loop(), here.secrets, cell, addresses)
    if key not in _pools:
        _pools[key] = Pool(cell, addresses, trust.authority_pem(here), trust.credential(here, cell))
    return _pools[key]


def _local_address() -> str:
    host = (config().namespace.host or config().s3.host).strip("[]")
    return f"{_LOOPBACK_FOR.get(host, host)}:{config().cell_port}"
