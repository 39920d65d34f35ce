"""Children that start at their first connection or job, and exit by themselves when idle."""

from __future__ import annotations

import os
import select
import socket
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from objstore_core.base.config import Config
from objstore_site.processes import readiness
from objstore_site.supervision.child import Child
from objstore_site.supervision.fork_server import ForkServer
from objstore_site.supervision.interpreter import Process

# Bounds the runner's time in one turn of its loop, whatever clients do.
_MAX_DISCARDED = 4096


@dataclass(frozen=True)
class WithSockets:
    """Starts processes that find these sockets in `activation.sockets`."""

    server: ForkServer
    sockets: list[socket.socket]

    def start(self, command: Sequence[str], log: Path) -> Process:
        return self.server.start(command, log, sockets=self.sockets)


@dataclass(kw_only=True)
class OnDemand(Child):
    """Exit code 0 makes it dormant. After any other, it is restarted like every child."""

    starter: WithSockets
    role: str
    open_sockets: Callable[[], list[socket.socket]]
    is_dormant: bool = False
    has_failed: bool = False

    def launch(self) -> None:
        self.starter.sockets.extend(self.open_sockets())
        self.is_dormant = True

    def start(self) -> None:
        self.is_dormant = False
        super().start()

    def death(self) -> str | None:
        if self.process is None or (code := self.process.poll()) is None:
            return None
        how = super().death()
        self.has_failed = code != 0
        self._discard_demand()
        if self.has_failed:
            return how
        self.is_dormant, self.deaths, self.start_again_at = True, 0, 0.0
        return None

    def is_due(self) -> bool:
        if self.is_dormant:
            return bool(select.select(self.starter.sockets, [], [], 0)[0])
        if self.process is None and self.deaths > 1:
            self._discard_demand()
        return super().is_due()

    def descriptors(self) -> list[socket.socket]:
        return self.starter.sockets if self.is_dormant else super().descriptors()

    def ask_to_stop(self) -> None:
        self.is_dormant = False
        while self.starter.sockets:
            self.starter.sockets.pop().close()
        super().ask_to_stop()

    def _discard_demand(self) -> None:
        """Drop old wake-ups, and disconnect the clients of a server that keeps failing."""
        for one in self.starter.sockets:
            is_wake_up = one.type == socket.SOCK_DGRAM
            if not (is_wake_up or (self.has_failed and self.deaths > 1)):
                continue
            one.setblocking(False)
            with suppress(OSError):
                for _ in range(_MAX_DISCARDED):
                    if is_wake_up:
                        one.recv(1)
                    else:
                        one.accept()[0].close()


@dataclass
class AvailableRoles:
    """Announces a dormant role in place of its process, unless its last run failed."""

    _locks: dict[str, int | None] = field(default_factory=dict)

    def update(self, config: Config, children: Iterable[Child]) -> None:
        roles = {one.role for one in children if isinstance(one, OnDemand) and not one.has_failed}
        for role in roles - self._locks.keys():
            self._locks[role] = readiness.announce(config, role)
        for role in self._locks.keys() - roles:
            if (lock := self._locks.pop(role)) is not None:
                os.close(lock)
