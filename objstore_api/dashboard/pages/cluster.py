"""The map of zones, nodes and drives, what can be done to them, and what-if."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest, HttpResponse

from objects.services.reports import availability, durability_report, lost_objects
from objstore_api.dashboard import attention
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_core.base.errors import InvalidArgument
from objstore_core.jobs.catalogue import DRAIN
from objstore_core.jobs.models import Job
from objstore_features.backup import status as backup_status
from storage_nodes.cluster import compression, survey
from storage_nodes.cluster.status import drive_line
from storage_nodes.cluster.status_text import size_text
from storage_nodes.models import DefaultPolicy, Drive, Node

# Method, REST path and message.
_ACTIONS = {
    "drain": ("POST", "drives/{}/drain", "Drive {} is draining."),
    "undrain": ("DELETE", "drives/{}/drain", "Drive {} is back in service."),
    "scrub": ("POST", "drives/{}/scrub", "A scrub of drive {} is queued."),
    "clear-fence": ("POST", "drives/{}/clear-fence", "Drive {} is writable again."),
    "remove": ("DELETE", "drives/{}", "Drive {} is removed."),
    "drain-node": ("POST", "nodes/{}/drain", "The drives of {} are draining."),
    "reclaim": ("POST", "cluster/reclaim", "Space reclamation is queued."),
    "measure": ("POST", "job-types/survey/run", "A new measurement is queued."),
}
_TONES = {"active": "success", "draining": "warning", "drained": "info"}


@page("cluster/", "cluster")
class ClusterView(PageView):
    section = "cluster"

    def get(self, request: HttpRequest) -> HttpResponse:
        context = {
            "title": "Cluster",
            "drives": _drives(),
            "service": availability.current(),
            "backups": backup_status.current(),
            "survey": survey.latest(),
            "default_policy": DefaultPolicy.objects.first(),
            "is_compressing": compression.is_enabled(),
            "shared_disks": attention.shared_disk_warning(),
            "unknown_disks": attention.unknown_disk_note(),
        }
        return self.render("dashboard/cluster/cluster.html", context)

    def post(self, request: HttpRequest) -> HttpResponse:
        action, item = request.POST.get("do", ""), request.POST.get("item", "")
        if action == "default-policy":
            chosen = self.api.put("cluster/default-policy", {"policy": request.POST.get("policy")})
            return self.done(f"New buckets get {chosen['policy']}.")
        if action == "compression" and item in ("on", "off"):
            self.api.put("cluster/compression", {"enabled": item == "on"})
            return self.done(f"Compression is {item}.")
        if action == "estimate-compression":
            found = self.api.get("cluster/compression/estimate")
            saving, pending = size_text(found["saving_bytes"]), size_text(found["pending_bytes"])
            return self.done(f"Compression would save about {saving} of {pending}, before parity.")
        if action not in _ACTIONS or "/" in item:
            raise InvalidArgument("Unknown action.")
        method, path, message = _ACTIONS[action]
        self.api.send(method, path.format(item), query={"force": request.POST.get("force")})
        return self.done(message.format(item))


@page("cluster/what-if/", "what_if")
class WhatIfView(PageView):
    section = "cluster"

    def get(self, request: HttpRequest) -> HttpResponse:
        """Scans the segments, but only once something is selected."""
        ids, nodes, zones = (request.GET.getlist(name) for name in ("drive", "node", "zone"))
        if not all(one.isdecimal() and len(one) < 10 for one in ids):
            raise InvalidArgument("A drive is named by its number.")
        chosen: dict[str, Any] = {"drives": [*map(int, ids)], "nodes": nodes, "zones": zones}
        result = durability_report.what_if(**chosen) if any(chosen.values()) else None
        context = {"title": "Cluster", "drives": _drives(), "chosen": chosen, "result": result}
        return self.render(
            "dashboard/cluster/what_if.html", context | {"losses": lost_objects.page()}
        )


def _drives() -> list[dict[str, Any]]:
    drains = {job.key: job for job in Job.objects.filter(family=DRAIN.name)}
    present = Drive.objects.exclude(state=Drive.State.REMOVED).select_related("node__zone")
    tiles = []
    for drive in present.order_by("node__zone__name", "node__name", "pk"):
        state = drive.state
        if drive.node.state == Node.State.DOWN and state != Drive.State.GONE:
            state = "unreachable"
        elif drive.drained_at:
            state = "drained"
        shown = {
            "state": state,
            "tone": _TONES.get(state, "danger"),
            "node_state": drive.node.state,
            "draining": drive.draining,
            "used_bytes": (drive.size_bytes or 0) - (drive.free_bytes or 0),
            "job": drains.get(str(drive.pk)),
        }
        tiles.append(drive_line(drive) | shown)
    return tiles
