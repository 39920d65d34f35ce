"""The cells of the namespace, each bucket's home, and moving or failing over."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.wording import counted
from objstore_core.tenants.models import Role
from objstore_features.namespace import membership, notices


@page("cells/", "cells")
class CellListView(PageView):
    section = "cells"

    def get(self, request: HttpRequest) -> HttpResponse:
        if membership.load() is None:
            return self.render("dashboard/cells/index.html", {"title": "Cells"})
        prefix = request.GET.get("q", "").strip().lower()
        homes = self.api.get(
            "namespace/buckets", prefix=prefix, cursor=self.cursor or None, limit=50
        )
        context = {"title": "Cells", "namespace": self.api.get("namespace"), "homes": homes}
        context["has_notices"] = notices.are_dismissible()
        return self.render("dashboard/cells/index.html", context)

    def post(self, request: HttpRequest) -> HttpResponse:
        cell = request.POST.get("cell", "")
        if "/" in cell:
            raise InvalidArgument("Unknown cell.")
        match action := request.POST.get("do"):
            case "open" | "close":
                self.api.patch(f"namespace/cells/{cell}", {"accepts_buckets": action == "open"})
                return self.done("Saved.")
            case "failover":
                outcome = self.api.post(f"namespace/cells/{cell}/failover")
                for one in outcome["incomplete"][:5]:
                    text = f"The copy of {one['bucket']} is incomplete: {one['reason']}."
                    messages.warning(request, text)
                if left := outcome["without_standby"]:
                    text = f"Still in {cell}, without a whole standby: {counted(left, 'bucket')}."
                    messages.warning(request, text)
                return self.done(f"Failed over {counted(outcome['buckets'], 'bucket')}.")
            case "failback":
                outcomes = self.api.post(f"namespace/cells/{cell}/failback")["results"]
                for failed in [one for one in outcomes if one["error"]][:5]:
                    messages.error(request, f"{failed['bucket']}: {failed['error']}")
                moving = sum(not one["error"] for one in outcomes)
                return self.done(f"Moving {counted(moving, 'bucket')} back.")
            case "dismiss":
                self.api.delete("namespace/notices")
                return self.done("Dismissed the notices of conflicts and failovers.")
            case "promote":
                self.api.post("namespace/promote")
                return self.done("This cell now holds the directory.")
        raise InvalidArgument("Unknown action.")


@page("buckets/<str:bucket>/placement/", "bucket_placement")
class PlacementView(BucketPage):
    role = Role.OPERATOR

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        cell, back = request.POST.get("cell", ""), self.url("settings")
        match request.POST.get("do"):
            case "move":
                self.api.post(f"{self.resource}/move", {"cell": cell})
                return self.done(f"The move to {cell} has started.", back)
            case "cancel":
                self.api.delete(f"{self.resource}/move")
                return self.done("Cancelled the move.", back)
            case "standby" if cell:
                self.api.put(f"{self.resource}/standby", {"cell": cell})
                return self.done(f"{cell} is being filled as the standby.", back)
            case "standby":
                self.api.delete(f"{self.resource}/standby")
                return self.done("Removed the standby.", back)
        raise InvalidArgument("Unknown action.")
