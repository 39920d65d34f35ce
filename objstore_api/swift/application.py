"""One Swift worker process: opens the store, serves requests through `Gateway`, and closes it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Sequence
from typing import Any

from objects.store import Store
from objstore_api.swift.cells import SwiftRouting
from objstore_api.swift.gateway import Gateway, Scope, Send
from objstore_core.base.config import Config
from objstore_core.base.db.pools import MISC
from objstore_core.base.io.incoming import Receive
from objstore_core.base.observability import logs, metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_core.base.tls import measure_expiry
from objstore_core.tenants.keyring import keyring
from objstore_features.namespace import membership
from objstore_features.namespace.front import Front
from objstore_features.namespace.routing import router_of

log = logging.getLogger("swift.gateway")


class Application:
    """What `objstore_site.processes.gateway` runs in each worker. `open` comes first."""

    async def open(self, settings: Config) -> None:
        logs.set_up("swift", settings.logs.level)
        self._settings, self._store = settings, await Store.open(settings)
        await self._store.ask(keyring().verify)
        wants_log = settings.s3.access_log and settings.logs.level in ("debug", "info")
        self._log = AccessLog() if wants_log else None
        self._gateway = Gateway(settings, self._store, self._log)
        router = router_of(self._store)
        self._front = Front(self._gateway.serve, SwiftRouting(), router)
        await router.start()
        self._tasks = [
            asyncio.create_task(router.keep_fresh()),
            asyncio.create_task(self._keep_writing_metrics()),
            asyncio.create_task(self._gateway.activity.run(self._save_activity)),
        ]

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        if (here := membership.current) is not None:
            return self._front.serve(here, scope, receive, send)
        return self._gateway.serve(scope, receive, send)

    async def refuse(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._gateway.refuse(scope, receive, send)

    async def wait_until_broken(self) -> None:
        """A Swift worker never asks to be replaced."""
        await asyncio.Event().wait()

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await self._gateway.readiness.close()
        await self._gateway.activity.close(self._save_activity)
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
        measure_expiry()
        try:
            metrics.write(self._settings.home / "run" / "metrics", "swift")
        except OSError as error:
            log.warning("Metrics cannot be written: %s", error)


app = Application()
