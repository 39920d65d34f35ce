"""One SFTP worker process: opens the store, serves connections, and closes it."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Sequence
from typing import Any

import asyncssh

from objects.store import Store
from objstore_api.sftp.reporting import Reporter
from objstore_api.sftp.server import Server
from objstore_core.base.activation import IdleTimer
from objstore_core.base.config import Config
from objstore_core.base.db.pools import MISC
from objstore_core.base.io import malloc
from objstore_core.base.observability import logs, metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_core.tenants.keyring import keyring
from objstore_features.identity import host_keys
from objstore_features.namespace.routing import router_of

log = logging.getLogger(__name__)


class Application:
    """What `objstore_site.processes.gateway` runs in each worker. `open` comes first."""

    async def open(self, settings: Config) -> None:
        logs.set_up("sftp", settings.logs.level)
        malloc.keep_freed_buffers()
        self._settings, self._store = settings, await Store.open(settings)
        await self._store.ask(keyring().verify)
        keys = await self._store.control(host_keys.private_keys, settings.sftp)
        wants_log = settings.s3.access_log and settings.logs.level in ("debug", "info")
        self._log = AccessLog() if wants_log else None
        self._server = Server(self._store, settings.sftp, keys, Reporter(self._log))
        router = router_of(self._store)
        await router.start()
        self._tasks = [
            asyncio.create_task(router.keep_fresh()),
            asyncio.create_task(self._keep_writing_metrics()),
            asyncio.create_task(self._server.reporter.activity.run(self._save_activity)),
        ]

    async def listen(
        self, sockets: Sequence[socket.socket], idle: IdleTimer | None
    ) -> tuple[Server, list[asyncssh.SSHAcceptor]]:
        if idle is not None:
            self._server.on_connection = idle.touch
        return self._server, [await self._server.listen(sock) for sock in sockets]

    async def wait_until_broken(self) -> None:
        """An SFTP worker never asks to be replaced."""
        await asyncio.Event().wait()

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await self._server.reporter.activity.close(self._save_activity)
        await self._store.close()
        self._write_metrics()
        if self._log is not None:
            self._log.write()

    async def _save_activity(self, statement: str, batch: str) -> Sequence[Any]:
        return await self._store.lanes.fetch(MISC, statement, (batch,), writes=True)

    async def _keep_writing_metrics(self) -> None:
        while True:
            await asyncio.sleep(self._settings.metrics.write_every_s)
            self._write_metrics()

    def _write_metrics(self) -> None:
        try:
            metrics.write(self._settings.home / "run" / "metrics", "sftp")
        except OSError as error:
            log.warning("Metrics cannot be written: %s", error)


app = Application()
