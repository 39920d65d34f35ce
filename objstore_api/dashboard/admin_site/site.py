"""Adds creating, configuring, rotating and restoring to the admin pages of the lower layers.

The URL configuration imports this. As an `admin.py` it would load the REST API into every process.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html

from buckets import admin as buckets
from buckets.models import Bucket
from objects import admin as objects
from objects.models import Version
from objects.services.reports import usage
from objstore_api.dashboard import access_forms
from objstore_api.dashboard.admin_site.base import ServiceAdmin, api_for
from objstore_api.dashboard.admin_site.bucket_forms import PARTS, NewBucketForm
from objstore_api.dashboard.admin_site.limits import LimitsAdmin
from objstore_api.dashboard.pages.kms import NewKmsKeyForm
from objstore_api.dashboard.pages.login import AdminLoginForm
from objstore_api.dashboard.templatetags import ui
from objstore_api.dashboard.views import EXPECTED_ERRORS, describe_error
from objstore_core.kms import admin as kms
from objstore_core.kms.models import KmsKey
from objstore_core.tenants import admin as tenants
from objstore_core.tenants.models import AccessKey, AccountUser, ApiToken, ConsoleAccount, Tenant

MAX_RESTORED = 100

admin.autodiscover()  # commands defer it
site = admin.site
site.login_form = AdminLoginForm
site.login_template = "dashboard/login.html"
site.unregister([Tenant, AccountUser, AccessKey, ApiToken, ConsoleAccount, Bucket, Version, KmsKey])


@contextmanager
def _reporting(request: HttpRequest, subject: object) -> Iterator[None]:
    try:
        yield
    except EXPECTED_ERRORS as error:
        messages.error(request, f"{subject}: {describe_error(error)[1]}")


@admin.register(Tenant)
class TenantAdmin(LimitsAdmin, tenants.TenantAdmin):
    resource, new_form = "tenants", access_forms.NewTenantForm


@admin.register(AccountUser)
class AccountUserAdmin(ServiceAdmin, tenants.AccountUserAdmin):
    resource, new_form = "users", access_forms.NewUserForm

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return [*super().get_readonly_fields(request, obj), "iam_policies"]

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(self.edit_policies)
        return [path("<uuid:pk>/policies/", view, name="user_policies"), *super().get_urls()]

    @admin.display(description="IAM policies")
    def iam_policies(self, user: AccountUser) -> str:
        url = reverse("admin:user_policies", args=[user.pk])
        return "-" if user.is_root else format_html('<a href="{}">Edit</a>', url)

    def edit_policies(self, request: HttpRequest, pk: UUID) -> HttpResponse:
        api, user = api_for(request), get_object_or_404(AccountUser, pk=pk)
        form = access_forms.UserForm(api, f"users/{pk}", initial=api.get(f"users/{pk}"))
        return self.form_page(request, form, user.arn)


@admin.register(ApiToken)
class ApiTokenAdmin(ServiceAdmin, tenants.ApiTokenAdmin):
    resource, new_form = "tokens", access_forms.NewTokenForm


@admin.register(ConsoleAccount)
class ConsoleAccountAdmin(ServiceAdmin, tenants.ConsoleAccountAdmin):
    resource, new_form = "console-accounts", access_forms.NewAccountForm


@admin.register(KmsKey)
class KmsKeyAdmin(ServiceAdmin, kms.KmsKeyAdmin):
    resource, new_form = "kms-keys", NewKmsKeyForm


@admin.register(AccessKey)
class AccessKeyAdmin(LimitsAdmin, tenants.AccessKeyAdmin):
    resource, new_form = "access-keys", access_forms.NewKeyForm
    actions = ("rotate",)

    @admin.action(description="Rotate: replace and disable", permissions=["add"])
    def rotate(self, request: HttpRequest, chosen: QuerySet[AccessKey]) -> HttpResponse:
        api, issued = api_for(request), {}
        for key in chosen:
            with _reporting(request, key):
                successor = api.post(f"access-keys/{key.pk}/rotate")
                issued[f"Replaces {key}"] = access_forms.secrets_of(successor)
        return self.service_page(request, "Rotated keys", issued=issued)


@admin.register(Bucket)
class BucketAdmin(LimitsAdmin, buckets.BucketAdmin):
    resource, new_form = "buckets", NewBucketForm
    list_display = ("name", "tenant", "size", "contents", "versioning", "storage_policy", "ack")
    exclude = ("quota_bytes", "quota_objects", "rate_limit")
    readonly_fields = ("size", "contents")
    change_form_template = "admin/bucket.html"

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(self.configure)
        return [path("<uuid:pk>/configure/<part>/", view, name="bucket_part"), *super().get_urls()]

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listed = super().get_changelist_instance(request)
        totals = usage.of_buckets(bucket.pk for bucket in listed.result_list)
        for bucket in listed.result_list:
            bucket.totals = totals[bucket.pk]
        return listed

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: Any = None
    ) -> HttpResponse:
        parts = {name: form.title for name, form in PARTS.items() if request.user.is_superuser}
        return super().change_view(request, object_id, form_url, {"parts": parts})

    def configure(self, request: HttpRequest, pk: UUID, part: str) -> HttpResponse:
        bucket = get_object_or_404(Bucket, pk=pk)
        if part not in PARTS:
            raise Http404
        back = reverse("admin:buckets_bucket_change", args=[pk])
        with _reporting(request, bucket):
            form = PARTS[part](api_for(request, bucket.tenant.name), f"buckets/{bucket}/{part}")
            return self.form_page(request, form, f"{form.title} of {bucket}", back)
        return redirect(back)

    def size(self, bucket: Bucket) -> str:
        return ui.size(_totals(bucket).bytes)

    @admin.display(description="Objects")
    def contents(self, bucket: Bucket) -> str:
        versions = reverse("admin:objects_version_changelist", query={"q": f"{bucket}/"})
        return format_html('<a href="{}">{}</a>', versions, ui.number(_totals(bucket).objects))


def _totals(bucket: Bucket) -> usage.Totals:
    return getattr(bucket, "totals", None) or usage.of_buckets([bucket.pk])[bucket.pk]


@admin.register(Version)
class VersionAdmin(objects.VersionAdmin):
    actions = ("restore", "place_legal_hold", "remove_legal_hold")

    def has_restore_permission(self, request: HttpRequest) -> bool:
        return request.user.is_superuser

    @admin.action(description="Place a legal hold", permissions=["restore"])
    def place_legal_hold(self, request: HttpRequest, chosen: QuerySet[Version]) -> None:
        self._set_legal_hold(request, chosen, True)

    @admin.action(description="Remove the legal hold", permissions=["restore"])
    def remove_legal_hold(self, request: HttpRequest, chosen: QuerySet[Version]) -> None:
        self._set_legal_hold(request, chosen, False)

    def _set_legal_hold(self, request: HttpRequest, chosen: QuerySet[Version], on: bool) -> None:
        versions = list(chosen.select_related("bucket__tenant")[: MAX_RESTORED + 1])
        if len(versions) > MAX_RESTORED:
            messages.error(request, f"Select at most {MAX_RESTORED} versions.")
            return
        for version in versions:
            with _reporting(request, version.key):
                api_for(request, version.bucket.tenant.name).put(
                    f"buckets/{version.bucket}/object-legal-hold/{version.key}",
                    {"legal_hold": on},
                    versionId=self.shown_id(version),
                )
                messages.success(request, f"{version.key}: legal hold {'on' if on else 'off'}.")

    @admin.action(description="Restore: make a copy current", permissions=["restore"])
    def restore(self, request: HttpRequest, chosen: QuerySet[Version]) -> None:
        versions = list(chosen.select_related("bucket__tenant")[: MAX_RESTORED + 1])
        keys = {(version.bucket_id, version.key) for version in versions}
        if len(versions) > min(len(keys), MAX_RESTORED):
            messages.error(request, f"Select one version each of at most {MAX_RESTORED} keys.")
            return
        for version in versions:
            with _reporting(request, version.key):
                api = api_for(request, version.bucket.tenant.name)
                body = {"key": version.key, "version_id": self.shown_id(version)}
                api.post(f"buckets/{version.bucket}/versions/restore", body)
                messages.success(request, f"Restored {version.key}.")
