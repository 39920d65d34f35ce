"""One gateway process: opens the store, serves requests through `Gateway`, closes what it opened.

Here: what a worker opens and closes. Not here: a request (objstore_api.s3.gateway), connections
(objstore_api.s3.http.connection), the processes (objstore_site.processes.gateway).
"""

from __future__ import annotations

import asyncio
import gc
import logging
from collections.abc import Awaitable, Sequence
from typing import Any

from objects.store import Store
from objstore_api.s3.cells import S3Routing
from objstore_api.s3.gateway import Gateway, Scope, Send
from objstore_core.base.config import Config
from objstore_core.base.db.pools import MISC
from objstore_core.base.io.incoming import Receive
from objstore_core.base.observability import metrics
from objstore_core.base.observability.logs import set_up
from objstore_core.base.observability.request_log import AccessLog
from objstore_core.base.tls import measure_expiry
from objstore_core.tenants.keyring import keyring
from objstore_features.events.listening import hub
from objstore_features.namespace import membership
from objstore_features.namespace.front import Front
from objstore_features.namespace.routing import router_of

log = logging.getLogger("s3.gateway")

# Time for a load balancer to see that a broken worker is not ready.
_NOT_READY_S = 3.0


class Application:
    """The ASGI application of a worker process."""

    def __init__(self) -> None:
        self._gateway: Gateway | None = None
        self._store: Store | None = None
        self._log: AccessLog | None = None
        self._counting: asyncio.Task[None] | None = None
        self._recording: asyncio.Task[None] | None = None
        self._following: asyncio.Task[None] | None = None
        self._settings: Config | None = None

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        assert self._gateway is not None
        if (here := membership.current) is not None:
            return self._front.serve(here, scope, receive, send)
        return self._gateway.serve(scope, receive, send)

    async def refuse(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer what came instead of a request."""
        assert self._gateway is not None
        await self._gateway.refuse(scope, receive, send)

    async def open(self, settings: Config) -> None:
        """Open the store; what fails here, a new worker could not do either."""
        set_up("gateway", settings.logs.level)
        self._store = await Store.open(settings)
        await self._store.ask(keyring().verify)
        wants_log = settings.s3.access_log and settings.logs.level in ("debug", "info")
        self._log = AccessLog() if wants_log else None
        self._gateway = Gateway(settings, self._store, self._log)
        self._settings = settings
        router = router_of(self._store)
        self._front = Front(self._gateway.serve, S3Routing(settings), router)
        await router.start()
        self._following = asyncio.create_task(router.keep_fresh(marks_home=True))
        self._counting = asyncio.create_task(_write_metrics(settings, self._gateway))
        self._recording = asyncio.create_task(self._gateway.activity.run(self._save_activity))
        # What is here now stays: the collector need not look at it again for each request.
        gc.collect()
        gc.freeze()
        gc.set_threshold(50_000, 20, 50)

    async def _save_activity(self, statement: str, batch: str) -> Sequence[Any]:
        assert self._store is not None
        return await self._store.lanes.fetch(MISC, statement, (batch,), writes=True)

    async def wait_until_broken(self) -> None:
        """Return when this worker should be replaced, after it has reported not ready."""
        assert self._gateway is not None
        assert self._store is not None
        readiness = self._gateway.readiness
        await self._gateway.write_health.wait_until_broken(self._store.lanes, readiness)
        log.error("Writes keep failing although the drives are healthy; replacing this worker")
        readiness.is_being_replaced = True
        await asyncio.sleep(_NOT_READY_S)

    def end_streams(self) -> None:
        """The worker is stopping: end the responses that would otherwise never end."""
        hub.stop_all()

    async def close(self) -> None:
        """Hand over what is open. Requests are over."""
        if self._counting is not None:
            self._counting.cancel()
        if self._following is not None:
            self._following.cancel()
        if self._recording is not None:
            self._recording.cancel()
        if self._gateway is not None:
            await self._gateway.close()
            await self._gateway.activity.close(self._save_activity)
        if self._store is not None:
            await self._store.close()
        if self._settings is not None:
            _write(self._settings)  # what was counted since the last time, sealing included
        if self._log is not None:
            self._log.write()  # last: whoever reads it may take a while


async def _write_metrics(settings: Config, gateway: Gateway) -> None:
    while True:
        await asyncio.sleep(settings.metrics.write_every_s)
        metrics.in_flight.set(gateway.in_flight)
        _write(settings)


def _write(settings: Config) -> None:
    measure_expiry()
    try:
        metrics.write(settings.home / "run" / "metrics", "gateway")
    except OSError as why:
        log.warning("metrics cannot be written", extra={"why": str(why)})


app = Application()
