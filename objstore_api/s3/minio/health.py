"""MinIO's health checks and metrics paths, which need no signature."""

from __future__ import annotations

import asyncio
from time import monotonic

from objects.services.reports import availability
from objects.services.reports.readiness import Readiness
from objects.store import Store
from objstore_api.s3.minio import routes
from objstore_api.s3.request.target import parse_query
from objstore_api.s3.wire import Call
from objstore_core.base.errors import OperationNotImplemented, StoreError

_REMEMBER_S = 2.0


class Health:
    def __init__(self, store: Store, readiness: Readiness) -> None:
        self._store, self._readiness = store, readiness
        self._lock = asyncio.Lock()
        self._may_stop, self._checked_at = False, float("-inf")

    async def status(self, call: Call) -> int:
        """`live` is `/health`, and the others are `/ready`."""
        if call.raw_path == routes.LIVE:
            return 200
        if await self._readiness.problems():
            return 503
        try:
            is_maintenance = parse_query(call.raw_query).get("maintenance") == "true"
            return 412 if is_maintenance and not await self._may_stop_a_host() else 200
        except StoreError as error:
            return error.public.status

    async def _may_stop_a_host(self) -> bool:
        async with self._lock:
            if monotonic() - self._checked_at >= _REMEMBER_S:
                self._may_stop = bool((await self._store.ask(availability.current)).survives_a_host)
                self._checked_at = monotonic()
        return self._may_stop


def refuse_scrape(call: Call) -> None:
    """Prometheus sends a bearer token or nothing. A signed request means a bucket named `minio`."""
    is_signed = call.query or call.headers.get("authorization", "").startswith("AWS")
    if routes.is_metrics(call.raw_path) and not is_signed:
        raise OperationNotImplemented(
            "MinIO's metrics are not implemented. Scrape /metrics on the metrics port instead."
        )
