"""Charts of one bucket's requests and transferred bytes by day."""

from __future__ import annotations

from datetime import timedelta

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.charts import chart_context
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.router import page
from objstore_api.dashboard.templatetags.ui import number, size
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants.models import Role

RANGE_DAYS = {"week": 7, "month": 30, "quarter": 90}


@page("buckets/<str:bucket>/traffic/", "bucket_traffic")
class BucketTrafficView(BucketPage):
    role = Role.TENANT_ADMIN
    tab = "traffic"

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if not self.is_admin:
            raise AccessDenied("You can see the traffic of your own tenant's buckets only.")
        chosen = request.GET.get("range", "month")
        if chosen not in RANGE_DAYS:
            raise InvalidArgument(f"The range must be one of {', '.join(RANGE_DAYS)}.")
        today = clock.now().date()
        days = [today - timedelta(days=age) for age in reversed(range(RANGE_DAYS[chosen]))]
        rows = self.api.get(
            "usage/daily", tenant=self.tenant.name, bucket=bucket, since=days[0], limit=len(days)
        )["results"]
        by_day = {row["day"]: row for row in rows}
        requests, sent, received = (
            [by_day.get(str(day), {}).get(name, 0) for day in days]
            for name in ("requests", "bytes_out", "bytes_in")
        )
        total = f"{number(sum(requests))} in total"
        volume = f"{size(sum(sent))} out, {size(sum(received))} in"
        charts = [
            chart_context(days, "Requests", "count", total, {"Requests": requests}),
            chart_context(days, "Transferred", "bytes", volume, {"Out": sent, "In": received}),
        ]
        return self.show("traffic", charts=charts if rows else [], ranges=RANGE_DAYS, range=chosen)
