"""An object's shards, drawn on their zones and drives."""

from __future__ import annotations

from collections import Counter, defaultdict

from django.http import HttpRequest, HttpResponse

from objects.services.reports.risk.text import odds
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.router import page


@page("buckets/<str:bucket>/object/shards/", "bucket_shards")
class ShardsView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        return self._draw("GET", after=request.GET.get("after"))

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """Verify the shards now."""
        return self._draw("POST")

    def _draw(self, method: str, after: str | None = None) -> HttpResponse:
        query = {"versionId": self.version, "after": after}
        report = self.api.send(
            method, f"{self.resource}/object-shards/{self.key}", query=query
        ).data
        shards = [shard for segment in report["segments"] for shard in segment["shards"]]
        drives: dict[tuple[str, int, str], Counter[tuple[str, str]]] = defaultdict(Counter)
        for shard in shards:
            place = (shard["zone"] or "Not placed", shard["drive"] or 0, shard["node"] or "")
            drives[place][shard["role"], shard["state"]] += 1
        checks = [shard["verified_at"] for shard in shards]
        context = {
            "report": report,
            "odds": odds(report["yearly_loss"] or 0),
            "drives": [
                {"zone": zone, "id": drive, "node": node, "shards": sorted(counts.items())}
                for (zone, drive, node), counts in sorted(drives.items())
            ],
            "verified_at": min(checks, default=None) if all(checks) else None,
            "inconsistent": any(segment["inconsistent"] for segment in report["segments"]),
        }
        return self.render("dashboard/buckets/shards.html", context)
