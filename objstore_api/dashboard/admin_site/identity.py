"""Identity sources in the Django admin. They are changed in the dashboard."""

from __future__ import annotations

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin, actor
from objstore_core.tenants.iam import external
from objstore_core.tenants.models import SshHostKey, SshKey
from objstore_features.identity import ssh_keys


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


@admin.register(SshKey)
class SshKeyAdmin(ReadOnlyAdmin):
    list_display = ("name", "user", "fingerprint", "root", "revoked", "expires_at")
    list_filter = ("revoked",)
    list_select_related = ("user__tenant",)
    search_fields = ("name", "fingerprint", "user__name", "user__tenant__name")
    ordering = ("-id",)
    actions = ("revoke",)

    def has_revoke_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("tenants.change_sshkey")

    @admin.action(description="Revoke", permissions=["revoke"])
    def revoke(self, request: HttpRequest, chosen: QuerySet[SshKey]) -> None:
        for key in chosen:
            ssh_keys.revoke(actor(request), key)
        self.message_user(request, "The selected keys are revoked.")


@admin.register(SshHostKey)
class SshHostKeyAdmin(ReadOnlyAdmin):
    list_display = fields = ("id", "created")
