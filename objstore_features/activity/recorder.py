"""Counts one process's requests in memory, and writes them in one statement every few seconds.

An idle process writes nothing. A batch that cannot be written is dropped.
"""

from __future__ import annotations

import asyncio
import json
import logging
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Any
from uuid import UUID

import orjson

from buckets.values import BucketView
from objstore_core.base import clock
from objstore_features.activity.live import Execute, LiveRequests, storable

log = logging.getLogger("activity.recorder")

WHOLE_STORE = UUID(int=0)
# Upper bounds from 0.5 ms to 131 s; one more bucket takes the rest. Stored rows depend on them.
LATENCY_BOUNDS_S = tuple(0.0005 * 2 ** (half / 2) for half in range(37))
STEPS_S = (60, 900, 21600)
KEPT_STEPS = 120
# For each tenant.
KEPT_FAILURES = 500
FAILURES_PER_BATCH = 50
FLUSH_EVERY_S = 5.0
_LAST_FLUSH_S = 2.0


@dataclass(slots=True, kw_only=True)
class Failure:
    """Only `explanation` holds a query string or headers, without the credentials in them."""

    tenant_id: UUID | None
    bucket: str | None = None
    operation: str
    resource: str
    status: int
    code: str
    reason: str
    principal: str
    address: str
    request_id: str
    at: datetime = field(default_factory=clock.now)
    count: int = 1
    # See `objstore_features.activity.explanations`.
    explanation: dict[str, Any] = field(default_factory=dict)


@dataclass(slots=True)
class _Traffic:
    client_errors: int = 0
    server_errors: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    latencies: list[int] = field(default_factory=lambda: [0] * (len(LATENCY_BOUNDS_S) + 1))

    def add(self, other: _Traffic) -> None:
        self.client_errors += other.client_errors
        self.server_errors += other.server_errors
        self.bytes_in += other.bytes_in
        self.bytes_out += other.bytes_out
        self.latencies = [a + b for a, b in zip(self.latencies, other.latencies, strict=True)]


class Recorder:
    """To be used from one event loop."""

    def __init__(self) -> None:
        self._traffic: dict[UUID | None, _Traffic] = defaultdict(_Traffic)
        # Requests, bytes in and bytes out, by tenant and bucket.
        self._daily: dict[tuple[UUID, str], list[int]] = defaultdict(lambda: [0, 0, 0])
        self._failures: dict[tuple[object, ...], Failure] = {}
        self._failures_by_tenant: Counter[UUID | None] = Counter()
        self._credentials: set[str] = set()
        self.live = LiveRequests()

    def count(
        self,
        tenant_id: UUID | None,
        status: int,
        duration_s: float,
        bytes_in: int,
        bytes_out: int,
        bucket: BucketView | None = None,
        credential: str | None = None,
    ) -> None:
        """`tenant_id` is the caller's. A refused request adds nothing to a bucket's usage."""
        self.count_many(tenant_id, status, (duration_s,), bytes_in, bytes_out, bucket, credential)

    def count_many(
        self,
        tenant_id: UUID | None,
        status: int,
        durations_s: Sequence[float],
        bytes_in: int,
        bytes_out: int,
        bucket: BucketView | None,
        credential: str | None,
    ) -> None:
        """`count` for one request of each duration. The bytes are their sums."""
        count = len(durations_s)
        if credential is not None:
            self._credentials.add(credential)
        if bucket is not None and status not in (401, 403):
            self._count_daily((bucket.tenant_id, bucket.name), count, bytes_in, bytes_out)
        elif tenant_id is not None:
            self._count_daily((tenant_id, ""), count, bytes_in, bytes_out)
        traffic = self._traffic[tenant_id]
        for duration_s in durations_s:
            traffic.latencies[bisect_left(LATENCY_BOUNDS_S, duration_s)] += 1
        traffic.bytes_in += bytes_in
        traffic.bytes_out += bytes_out
        if status >= 500:
            traffic.server_errors += count
        elif status >= 400:
            traffic.client_errors += count

    def _count_daily(
        self, owner: tuple[UUID, str], count: int, bytes_in: int, bytes_out: int
    ) -> None:
        sums = self._daily[owner]
        sums[0] += count
        sums[1] += bytes_in
        sums[2] += bytes_out

    def add_failure(self, failure: Failure) -> None:
        """Describe a request that was also counted. Similar ones share an entry."""
        tenant_id = failure.tenant_id
        kind = (
            tenant_id,
            failure.principal,
            failure.bucket,
            failure.operation,
            failure.code,
            failure.explanation.get("reason"),
        )
        if kind in self._failures:
            self._failures[kind].count += 1
        elif self._failures_by_tenant[tenant_id] < FAILURES_PER_BATCH:
            self._failures_by_tenant[tenant_id] += 1
            self._failures[kind] = failure

    async def run(self, execute: Execute) -> None:
        """Flush periodically until cancelled."""
        await asyncio.gather(self._keep_flushing(execute), self.live.run(execute))

    async def _keep_flushing(self, execute: Execute) -> None:
        while True:
            await asyncio.sleep(FLUSH_EVERY_S)
            try:
                await self.flush(execute)
            except Exception as error:
                log.warning("Request history was not saved: %s", error)

    async def close(self, execute: Execute) -> None:
        """Save what is left, unless the database keeps a stopping process waiting."""
        try:
            async with asyncio.timeout(_LAST_FLUSH_S):
                await self.flush(execute)
        except Exception as error:
            log.warning("Request history was not saved: %r", error)

    async def flush(self, execute: Execute) -> None:
        if not self._traffic:
            return
        traffic, self._traffic = self._traffic, defaultdict(_Traffic)
        failures, self._failures = self._failures, {}
        self._failures_by_tenant.clear()
        daily = [[*owner, *sums] for owner, sums in self._daily.items()]
        self._daily.clear()
        credentials, self._credentials = self._credentials, set()
        total = traffic.pop(None, _Traffic())
        for counted in traffic.values():
            total.add(counted)
        traffic[WHOLE_STORE] = total
        batch = {
            "steps_s": STEPS_S,
            "kept_steps": KEPT_STEPS,
            "kept_failures": KEPT_FAILURES,
            "traffic": [{"tenant_id": tenant, **asdict(one)} for tenant, one in traffic.items()],
            "daily": daily,
            "credentials": list(credentials),
            "failures": [
                {name: storable(value) for name, value in asdict(failure).items()}
                # As text, because a policy may hold what `jsonb` refuses, such as a NUL.
                | {"explanation": json.dumps(failure.explanation)}
                for failure in failures.values()
            ],
        }
        await execute("SELECT record_activity(%s::text::jsonb)", orjson.dumps(batch).decode())
