"""Health, capacity and traffic for operators; a tenant's own usage and traffic for others."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from django.http import HttpRequest, HttpResponse
from django.http.request import split_domain_port

from buckets import directory
from objects.services.presign import public_endpoint
from objects.services.reports import space_use, usage
from objstore_api.dashboard import attention
from objstore_api.dashboard.charts import chart_context
from objstore_api.dashboard.router import page
from objstore_api.dashboard.templatetags.durations import duration
from objstore_api.dashboard.templatetags.ui import number, size
from objstore_api.dashboard.views import PageView
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.models import Role
from objstore_features.activity import capacity, traffic
from objstore_features.activity.recorder import FLUSH_EVERY_S, STEPS_S, WHOLE_STORE

# Seconds per step, and steps.
RANGES = {"hour": (STEPS_S[0], 60), "day": (STEPS_S[1], 96), "month": (STEPS_S[2], 120)}


@page("", "overview")
class OverviewView(PageView):
    role = Role.TENANT_USER
    section = "overview"

    def get(self, request: HttpRequest) -> HttpResponse:
        if Role.TENANT_ADMIN not in self.identity.roles:
            # Usage and traffic cover buckets that this user may not see.
            return self.render("dashboard/overview/welcome.html", {"title": "Overview"})
        chosen = request.GET.get("range", "hour")
        if chosen not in RANGES:
            raise InvalidArgument(f"The range must be one of {', '.join(RANGES)}.")
        step_s, steps = RANGES[chosen]
        points = traffic.history(
            WHOLE_STORE if self.identity.is_operator else self.tenant.id, step_s, steps
        )
        tenants = self.identity.tenants()
        totals = usage.of_tenants(tenants.values_list("id", flat=True)).values()
        context = {
            "title": "Overview",
            "endpoint": public_endpoint(split_domain_port(request.get_host())[0]),
            "region": config().s3.region,
            "ranges": RANGES,
            "range": chosen,
            "charts": _charts(points, step_s) if any(point.requests for point in points) else [],
            "buckets": directory.at_home().filter(tenant__in=tenants).count(),
            "objects": sum(one.objects for one in totals),
            "bytes": sum(one.bytes for one in totals),
        }
        return self.render(
            "dashboard/overview/overview.html",
            context | (_cluster() if self.identity.is_operator else {}),
        )


@page("cluster/acknowledge/", "acknowledge")
class AcknowledgeView(PageView):
    def post(self, request: HttpRequest) -> HttpResponse:
        path = f"cluster/problems/{quote(request.POST.get('code') or '-', safe='')}/acknowledgement"
        if request.POST.get("withdraw"):
            self.api.delete(path)
            return self.done("The store warns of this again.", "/ui/")
        self.api.put(path, {})
        return self.done("The store no longer warns of this.", "/ui/")


@page("cluster/space/", "space")
class SpaceView(PageView):
    """The table in the capacity card. It loads apart, because the nodes measure their disks."""

    section = "overview"

    def get(self, request: HttpRequest) -> HttpResponse:
        found = space_use.measure()
        lines = [(one, one.freed.split("`")) for one in found.lines]
        return self.render(
            "dashboard/overview/space.html", {"lines": lines, "summary": found.summary}
        )


def _cluster() -> dict[str, Any]:
    samples = capacity.history()
    forecast = capacity.forecast(samples)
    used = [sample.used_bytes for sample in samples]
    chart = chart_context(
        [sample.at for sample in samples], "Used capacity", "bytes", size(used[-1]), {"Used": used}
    )
    return {
        "health": attention.health(),
        "capacity": samples[-1],
        "forecast": forecast,
        "capacity_chart": chart if len(samples) > 2 else None,
    }


def _charts(points: list[traffic.Point], step_s: int) -> list[dict[str, Any]]:
    now = clock.now()
    spans_s = [
        min(step_s, max(FLUSH_EVERY_S, (now - point.at).total_seconds())) for point in points
    ]

    def total(name: str) -> int:
        return sum(getattr(point, name) for point in points)

    def rate(name: str) -> list[float]:
        return [getattr(point, name) / span for point, span in zip(points, spans_s, strict=True)]

    def latency(quantile: float) -> list[float | None]:
        return [traffic.latency_s([point], quantile) for point in points]

    charts = (
        (
            "Requests",
            "rate",
            f"{number(total('requests'))} in total",
            {"Requests": rate("requests")},
        ),
        (
            "Throughput",
            "byteRate",
            f"{size(total('bytes_out'))} out, {size(total('bytes_in'))} in",
            {"Out": rate("bytes_out"), "In": rate("bytes_in")},
        ),
        (
            "Latency",
            "seconds",
            f"Median {duration(traffic.latency_s(points, 0.5))}",
            {"Median": latency(0.5), "99th percentile": latency(0.99)},
        ),
        (
            "Errors",
            "rate",
            f"{number(total('client_errors'))} client, {number(total('server_errors'))} server",
            {"Client (4xx)": rate("client_errors"), "Server (5xx)": rate("server_errors")},
        ),
    )
    return [chart_context([point.at for point in points], *chart) for chart in charts]
