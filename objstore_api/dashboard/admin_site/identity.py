"""Identity sources in the Django admin. They are changed in the dashboard."""

from __future__ import annotations

from django.contrib import admin

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_core.tenants.iam import external


@admin.register(external.IdentitySource)
class IdentitySourceAdmin(ReadOnlyAdmin):
    list_display = ("name", "kind", "enabled", "tenant")
    list_select_related = ("tenant",)
    search_fields = ordering = ("name",)


@admin.register(external.IdentityMapping)
class IdentityMappingAdmin(ReadOnlyAdmin):
    list_display = ("subject", "source", "kind", "group", "role")
    list_select_related = ("source", "group__tenant")
    search_fields = ordering = ("subject",)


@admin.register(external.ExternalAccount)
class ExternalAccountAdmin(ReadOnlyAdmin):
    list_display = ("name", "source", "user", "state")
    list_filter = ("state",)
    list_select_related = ("source", "user__tenant")
    search_fields = ordering = ("name", "subject")


@admin.register(external.SyncStatus)
class SyncStatusAdmin(ReadOnlyAdmin):
    list_display = ("source", "succeeded", "error")
    search_fields = ordering = ("source__name",)
