"""Admin pages that submit an `ApiForm` instead of saving a model."""

from __future__ import annotations

from typing import Any, ClassVar

from django.contrib import messages
from django.contrib.admin.helpers import AdminForm
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse

from objstore_api.dashboard.access_forms import ApiForm
from objstore_api.rest.in_process import Api
from objstore_core.base.errors import AccountProblem
from objstore_core.django_helpers.admin_base import StoreAdmin
from objstore_core.tenants.roles import Identity


def api_for(request: Any, tenant: str | None = None) -> Api:
    """For superusers only: whoever can create a key or set an ACL can reach any data."""
    if not request.user.is_superuser:
        raise PermissionDenied
    try:
        return Api(request, Identity.of_login(request.user), tenant)
    except AccountProblem:
        raise PermissionDenied from None


class ServiceAdmin(StoreAdmin):
    resource: ClassVar[str]
    new_form: ClassVar[type[ApiForm]]

    def has_add_permission(self, request: HttpRequest) -> bool:
        return request.user.is_superuser

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: Any = None
    ) -> HttpResponse:
        form = self.new_form(api_for(request), self.resource)
        return self.form_page(request, form, form.title)

    @property
    def list_url(self) -> str:
        return reverse(f"admin:{self.opts.app_label}_{self.opts.model_name}_changelist")

    def form_page(
        self, request: HttpRequest, form: Any, title: str, back: str = ""
    ) -> HttpResponse:
        secrets = form.save()
        if secrets is None:
            layout = AdminForm(form, [(None, {"fields": list(form.fields)})], {})
            return self.service_page(request, title, adminform=layout)
        if secrets:
            return self.service_page(request, title, issued={"New credential": secrets})
        messages.success(request, "Saved.")
        return redirect(back or self.list_url)

    def service_page(self, request: HttpRequest, title: str, **context: Any) -> HttpResponse:
        context |= self.admin_site.each_context(request)
        context |= {"title": title, "opts": self.opts, "list_url": self.list_url}
        return render(request, "admin/service_form.html", context)
