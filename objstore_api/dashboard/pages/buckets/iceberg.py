"""A bucket's Iceberg tables."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse

from objects.services.presign import endpoint_for
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from objstore_api.dashboard.pages.buckets.fields import flag
from objstore_api.dashboard.router import page
from objstore_core.base.errors import StoreError


class IcebergForm(SettingsForm):
    part = "iceberg"
    title = "Iceberg catalog"

    enabled = flag(
        "Serve this bucket as an Iceberg warehouse",
        help_text="No rule can then expire current objects. Turning it off keeps the tables.",
    )


@page("buckets/<str:bucket>/tables/", "bucket_iceberg")
class TablesView(SettingsPage):
    tab = "iceberg"
    template = "iceberg"
    cards = (IcebergForm,)

    def show_cards(self, cards: list[SettingsForm]) -> HttpResponse:
        if not self.is_warehouse:
            return super().show_cards(cards)
        cursor = self.request.GET.get("cursor", "")
        tables = self.api.get(f"{self.resource}/iceberg/tables", cursor=cursor)
        uri = f"{endpoint_for(self.request.get_host())}/_iceberg"
        return self.show(self.template, cards=cards, tables=tables, uri=uri)


@page("buckets/<str:bucket>/tables/table/", "bucket_iceberg_table")
class TableView(BucketPage):
    tab = "iceberg"

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        path = request.GET.get("path", "")
        if "rows" not in request.GET:
            table = self.api.get(f"{self.resource}/iceberg/table", path=path)
            pairs = {name: sorted(table[name].items()) for name in ("properties", "sql")}
            return self.show("iceberg_table", table=table, title=table["name"], **pairs)
        try:
            context = self.api.get(f"{self.resource}/iceberg/rows", path=path)
        except StoreError as error:
            context = {"problem": error.message}
        return self.render("dashboard/buckets/iceberg_rows.html", context)
