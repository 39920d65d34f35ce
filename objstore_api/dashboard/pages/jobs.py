"""Background jobs: progress, backlog and schedule."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES

PAGE_SIZE = 25
STATES = {
    "leased": "Running",
    "ready": "Waiting",
    "paused": "Paused",
    "failed": "Failed",
    "done": "Done",
    "cancelled": "Cancelled",
}
_DONE = {
    "pause": "Paused",
    "resume": "Resumed",
    "retry": "Queued",
    "run": "Queued",
    "cancel": "Cancelled",
}
_LAST_RUNS = """
SELECT name, last.finished, last.outcome FROM unnest(%s::text[]) name, LATERAL (
    SELECT finished, outcome FROM job_done WHERE family = name ORDER BY finished DESC LIMIT 1) last
"""


class _JobsView(PageView):
    section = "jobs"

    def post(self, request: HttpRequest) -> HttpResponse:
        action, name = request.POST.get("do", ""), request.POST.get("type", "")
        if action in _DONE and "job" in request.POST:
            name = self.api.post(f"jobs/{request.POST['job']}/{action}")["type"]
        elif action == "run":
            self.api.post(f"job-types/{name}/run")
        elif action in ("pause", "resume"):
            self.api.patch(f"job-types/{name}", {"paused": action == "pause"})
        else:
            raise InvalidArgument("Unknown action.")
        return self.done(f"{_DONE[action]}: {name}.")


@page("jobs/", "jobs")
class QueueView(_JobsView):
    def get(self, request: HttpRequest) -> HttpResponse:
        query = {
            name: request.GET.get(name) or None for name in ("type", "state", "cursor", "finished")
        }
        context = dict(self.api.get("jobs", limit=PAGE_SIZE, **query))
        for job in context["results"]:
            job["label"] = STATES[job["state"]]
        types = self.api.get("job-types")["results"]
        context |= {
            "title": "Jobs",
            "types": sorted(FAMILIES),
            "states": STATES,
            "backlog": [one for one in types if one["paused"] or any(one["backlog"].values())],
        }
        return self.render("dashboard/jobs/queue.html", context)


@page("jobs/schedule/", "schedule")
class ScheduleView(_JobsView):
    def get(self, request: HttpRequest) -> HttpResponse:
        last = {name: rest for name, *rest in statements.rows(_LAST_RUNS, list(FAMILIES))}
        types: list[dict[str, Any]] = self.api.get("job-types")["results"]
        for one in types:
            one["last_run"], one["outcome"] = last.get(one["name"], (None, None))
            if every_s := one["interval_s"]:
                # Beat's slots are multiples of the interval (objstore_core/jobs/sql/slots.sql).
                slot = clock.timestamp() // every_s + 1
                one["next_run"] = datetime.fromtimestamp(slot * every_s, UTC)
        types.sort(key=lambda one: (not one["interval_s"], one["name"]))
        return self.render("dashboard/jobs/schedule.html", {"title": "Jobs", "types": types})
