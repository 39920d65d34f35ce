"""Choosing the tenant that an operator acts for."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import TENANT_SESSION_KEY, PageView

PAGE_SIZE = 50


@page("switch-tenant/", "switch_tenant")
class SwitchTenantView(PageView):
    def get(self, request: HttpRequest) -> HttpResponse:
        tenants = self.identity.tenants().filter(
            name__icontains=request.GET.get("q", "").strip(), name__gt=self.cursor
        )
        names = list(tenants.order_by("name").values_list("name", flat=True)[: PAGE_SIZE + 1])
        cursor = names[-2] if len(names) > PAGE_SIZE else None
        context = {"names": names[:PAGE_SIZE], "next_cursor": cursor}
        return self.render("dashboard/switch_tenant.html", context)

    def post(self, request: HttpRequest) -> HttpResponse:
        tenant = self.identity.tenants().get(name=request.POST.get("tenant", ""))
        request.session[TENANT_SESSION_KEY] = tenant.name
        return self.done(f"You are now working in {tenant.name}.", "/ui/buckets/")
