"""The limits of a tenant, bucket or access key in the admin."""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.contrib.admin.utils import quote, unquote
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html

from objstore_api.dashboard.admin_site.base import ServiceAdmin, api_for
from objstore_api.dashboard.limit_forms import LimitsForm, summary
from objstore_core.tenants import limits


class LimitsAdmin(ServiceAdmin):
    """For models whose string form is their name in the REST API."""

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return [*super().get_readonly_fields(request, obj), "current_limits"]

    def get_urls(self) -> list[URLPattern]:
        view, name = self.admin_site.admin_view(self.edit_limits), f"{self.opts.db_table}_limits"
        return [path("<str:pk>/limits/", view, name=name), *super().get_urls()]

    @admin.display(description="Limits")
    def current_limits(self, row: Any) -> str:
        url = reverse(f"admin:{self.opts.db_table}_limits", args=[quote(row.pk)])
        return format_html('{} <a href="{}">Edit</a>', summary(limits.describe(row)), url)

    def edit_limits(self, request: HttpRequest, pk: str) -> HttpResponse:
        api_for(request)  # refuses before revealing whether the row exists
        row = self.get_object(request, unquote(pk))
        if row is None:
            raise Http404
        owner = row.tenant.name if hasattr(row, "tenant") else None
        form = LimitsForm(api_for(request, owner), f"{self.resource}/{row}/limits")
        return self.form_page(request, form, f"Limits of {row}")
