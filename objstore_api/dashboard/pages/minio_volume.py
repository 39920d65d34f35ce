"""The volume of MinIO that the store was started on. The banner of its problems leads here."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_features.switching.service import CONSEQUENCE


@page("cluster/minio/", "minio_volume")
class MinioVolumeView(PageView):
    section = "cluster"

    def get(self, request: HttpRequest) -> HttpResponse:
        volume = self.api.get("minio-volume")
        context = {"title": "MinIO's volume", "volume": volume, "consequence": CONSEQUENCE}
        return self.render("dashboard/cluster/minio_volume.html", context)

    def post(self, request: HttpRequest) -> HttpResponse:
        self.api.post("minio-volume/convert", {"end_way_back": request.POST.get("do") == "convert"})
        return self.done("The conversion runs in the background.")
