"""Which nodes this process can reach through their Unix sockets.

Containers on one kernel share a boot id but not their files, and the same path may lead to another
node. A socket is therefore used only after a handshake for one of the node's drives has succeeded.
"""

import asyncio
from collections.abc import Mapping, Sequence
from pathlib import Path
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import DriveGone, StoreError
from storage_nodes.stores.link import Link

_TIMEOUT_S = 2.0
_RETRY_S = 5.0
_RECHECK_S = 15.0

# A node's id and the path of its socket.
NodeSocket = tuple[UUID, str]


class LocalSockets:
    """`reachable` holds the sockets whose last handshake succeeded."""

    def __init__(self, secret: bytes) -> None:
        self.reachable: set[NodeSocket] = set()
        self._secret = secret
        self._next_probe: dict[NodeSocket, float] = {}

    async def probe(self, drives: Mapping[NodeSocket, Sequence[UUID]]) -> None:
        """Try the sockets that are due, given the drives that each should serve."""
        now = clock.monotonic()
        self.reachable.intersection_update(drives)
        self._next_probe = {socket: self._next_probe.get(socket, now) for socket in drives}
        due = [socket for socket, at in self._next_probe.items() if at <= now]
        await asyncio.gather(*(self._probe(socket, drives[socket]) for socket in due))

    async def _probe(self, socket: NodeSocket, drives: Sequence[UUID]) -> None:
        self._next_probe[socket] = clock.monotonic() + _RETRY_S
        for drive in drives:
            try:
                link = await Link.connect(Path(socket[1]), drive, self._secret, _TIMEOUT_S)
            except DriveGone:
                continue
            except StoreError as error:
                if isinstance(error.__cause__, TimeoutError):
                    return  # a slow node says nothing about the route
                if isinstance(error.__cause__, FileNotFoundError | ConnectionRefusedError):
                    self._next_probe[socket] = 0  # cheap to retry, and the node may be starting
                break
            link.close()
            self.reachable.add(socket)
            self._next_probe[socket] = clock.monotonic() + _RECHECK_S
            return
        self.reachable.discard(socket)
