"""Usage against quota, and the forms for the limits of buckets, tenants and access keys."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.limit_forms import LimitsForm
from objstore_api.dashboard.pages.access import AccessView
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.router import page
from objstore_core.tenants.models import Role


@page("buckets/<str:bucket>/limits/", "bucket_limits")
class BucketLimitsView(BucketPage):
    role = Role.TENANT_ADMIN
    tab = "settings"

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        form = LimitsForm(self.api, f"{self.resource}/limits")
        if form.save() is not None:
            return self.done("Limits: saved.", self.url("settings"))
        return self.show("limits", form=form, back=self.url("settings"), may_change=True)

    post = get


@page("access/keys/<path:item>/limits/", "keys_limits")
class KeyLimitsView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest, item: str) -> HttpResponse:
        form, back = LimitsForm(self.api, f"access-keys/{item}/limits"), "/ui/access/"
        if form.save() is not None:
            return self.done("Saved.", back)
        return self.show(
            "limits", "Access keys", form=form, subject=item, back=back, may_change=True
        )

    post = get


@page("access/limits/", "own_limits")
@page("access/tenants/<str:item>/limits/", "tenants_limits")
class TenantLimitsView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest, item: str | None = None) -> HttpResponse:
        tenant = self.identity.acting_user(item or self.chosen_tenant).tenant
        form = LimitsForm(self.api, f"tenants/{tenant.account_id}/limits")
        if form.save() is not None:
            return self.done("Saved.", request.path)
        return self.show(
            "limits",
            "Tenants" if item else "Limits",
            form=form,
            subject=tenant.name,
            back=item and "/ui/access/tenants/",
            may_change=self.identity.is_operator,
        )

    post = get
