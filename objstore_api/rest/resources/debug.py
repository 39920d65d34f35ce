"""A quick look at this host for operators who have no Prometheus at hand."""

from __future__ import annotations

import platform
from typing import Any

import psutil
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.router import route
from objstore_api.rest.views import ApiView
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.base.version import VERSION


def _samples() -> list[Sample]:
    text = metrics.exposition(config().home / "run" / "metrics")
    return [one for family in text_string_to_metric_families(text) for one in family.samples]


@route("debug/vars", alias=True)
class DebugVarsView(ApiView):
    @extend_schema(summary="Show this host's versions and metrics", responses=OpenApiTypes.OBJECT)
    def get(self, request: Request) -> Response:
        """Versions, and every counter and gauge of this host."""
        values: dict[str, list[object]] = {}
        for one in _samples():
            if "le" not in one.labels:
                values.setdefault(one.name, []).append({"labels": one.labels, "value": one.value})
        return Response(
            {
                "version": VERSION,
                "python": platform.python_version(),
                "host": platform.node(),
                "metrics": values,
            }
        )


@route("debug/performance", alias=True)
class DebugPerformanceView(ApiView):
    @extend_schema(summary="Show this host's load and latency", responses=OpenApiTypes.OBJECT)
    def get(self, request: Request) -> Response:
        """This host's load, and the latency of each S3 operation since counting began."""
        histograms: dict[str, dict[float, float]] = {}
        for one in _samples():
            if one.name == "s3_request_duration_seconds_bucket":
                counts, bound = (
                    histograms.setdefault(one.labels["operation"], {}),
                    float(one.labels["le"]),
                )
                counts[bound] = counts.get(bound, 0) + one.value
        return Response(
            {
                "cpus": psutil.cpu_count(),
                "load_average": psutil.getloadavg(),
                "available_memory_bytes": psutil.virtual_memory().available,
                "operations": {name: _latency(counts) for name, counts in histograms.items()},
            }
        )


def _latency(counts: dict[float, float]) -> dict[str, Any]:
    """Each percentile is a bucket's upper bound; None beyond the last."""
    total = counts.pop(float("inf"))
    return {"requests": int(total)} | {
        f"p{share}_at_most_s": min(
            (bound for bound, count in counts.items() if count * 100 >= total * share), default=None
        )
        for share in (50, 95, 99)
    }
