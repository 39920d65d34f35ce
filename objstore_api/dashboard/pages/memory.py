"""The memory budget, the pools that requests draw from it, and their queues."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_core.base.config import config
from objstore_core.base.observability import metrics

# What a request in the queue of each pool waits for.
_POOLS = {
    "requests": "A turn among the requests at work",
    "transfers": "Memory to start a transfer",
    "uploads": "A turn among the fast uploads",
    "documents": "A turn among the unauthenticated documents",
    "writes": "Memory to write to the drives",
    "reads": "Memory to read from the drives",
}


@page("cluster/memory/", "memory")
class MemoryView(PageView):
    section = "cluster"

    def get(self, request: HttpRequest) -> HttpResponse:
        current = config()
        totals = metrics.totals(current.home / "run" / "metrics")
        pools = [_pool(totals, name) for name in _POOLS]
        context = {
            "title": "Cluster",
            "budget_bytes": current.memory.limit,
            "has_peers": bool(current.metrics.peers),
            "pools": pools,
            "queued": sum(pool["queued"] for pool in pools),
            "longest_queue": max(pools, key=lambda pool: pool["queued"]),
            "connections": _value(totals, "objstore_connections"),
            "evicted": _value(totals, "objstore_connections_evicted_total"),
            "spooled_bytes": _value(totals, "objstore_spooled_bytes"),
        }
        return self.render("dashboard/cluster/memory.html", context)


def _pool(totals: metrics.Numbers, name: str) -> dict[str, Any]:
    *counts, waited_s = _value(totals, "objstore_queue_wait_seconds", name) or [0]
    return {
        "name": name,
        "awaited": _POOLS[name],
        "limit_bytes": _value(totals, "objstore_buffer_limit_bytes", name),
        "used_bytes": _value(totals, "objstore_buffer_used_bytes", name),
        "queued": _value(totals, "objstore_queued_requests", name),
        "waits": sum(counts),
        "mean_wait_ms": round(1000 * waited_s / max(1, sum(counts))),
        "refused": _value(totals, "objstore_queue_refusals_total", name),
    }


def _value(totals: metrics.Numbers, metric: str, *labels: str) -> Any:
    return totals.get(metric, {}).get(labels, 0)
