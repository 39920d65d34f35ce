"""Reading the history of requests, and expiring it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from uuid import UUID

from objstore_core.base import clock
from objstore_core.jobs import trusted_clock
from objstore_features.activity import watches
from objstore_features.activity.models import FailedRequest, TrafficSample
from objstore_features.activity.recorder import KEPT_STEPS, LATENCY_BOUNDS_S, STEPS_S

FAILURE_RETENTION = timedelta(days=7)


@dataclass(frozen=True)
class Point:
    """Totals of one step. The last step is still in progress."""

    at: datetime
    requests: int = 0
    client_errors: int = 0
    server_errors: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    latencies: Sequence[int] = ()


def history(tenant_id: UUID, step_s: int, steps: int) -> list[Point]:
    """The latest steps, oldest first and without gaps."""
    last = clock.timestamp() // step_s
    times = [datetime.fromtimestamp((last - age) * step_s, UTC) for age in reversed(range(steps))]
    rows = TrafficSample.objects.filter(tenant_id=tenant_id, step_s=step_s, at__gte=times[0])
    columns = ("at", "client_errors", "server_errors", "bytes_in", "bytes_out", "latencies")
    found = {
        row["at"]: Point(requests=sum(row["latencies"]), **row) for row in rows.values(*columns)
    }
    return [found.get(at) or Point(at) for at in times]


def latency_s(points: Sequence[Point], quantile: float) -> float | None:
    """Interpolated within its histogram bucket; None without requests."""
    counts = [sum(one) for one in zip(*(p.latencies for p in points if p.requests), strict=True)]
    if not counts:
        return None
    rank = quantile * sum(counts)
    for count, lower, upper in zip(counts, (0, *LATENCY_BOUNDS_S), LATENCY_BOUNDS_S, strict=False):
        if rank <= count:
            return float(lower + (upper - lower) * rank / count)
        rank -= count
    return LATENCY_BOUNDS_S[-1]


def expire() -> None:
    """Recording trims only the tenants that are active; this covers idle and deleted ones."""
    now = trusted_clock.now()
    watches.expire()
    FailedRequest.objects.filter(at__lt=now - FAILURE_RETENTION).delete()
    for step_s in STEPS_S:
        oldest = now - timedelta(seconds=step_s * KEPT_STEPS)
        TrafficSample.objects.filter(step_s=step_s, at__lt=oldest).delete()
