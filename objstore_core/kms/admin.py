"""KMS keys in the admin. Key material is never shown."""

from __future__ import annotations

from collections.abc import Callable

from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest

from objstore_core.base.errors import StoreError
from objstore_core.django_helpers.admin_base import ReadOnlyAdmin, actor
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey


@admin.register(KmsKey)
class KmsKeyAdmin(ReadOnlyAdmin):
    list_display = ("name", "provider", "version", "tenant", "enabled", "rewrapping", "rotated")
    fields = (*list_display, "created")
    search_fields = ("name",)
    ordering = ("name",)
    actions = ("rotate", "disable", "enable")

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("kms.change_kmskey")

    @admin.action(description="Rotate and rewrap", permissions=["operate"])
    def rotate(self, request: HttpRequest, chosen: QuerySet[KmsKey]) -> None:
        _apply(request, chosen, "Rotated", lambda name, by: control.rotate(name, actor=by))

    @admin.action(description="Disable: refuse reads and writes", permissions=["operate"])
    def disable(self, request: HttpRequest, chosen: QuerySet[KmsKey]) -> None:
        _apply(
            request, chosen, "Disabled", lambda name, by: control.set_enabled(name, False, actor=by)
        )

    @admin.action(description="Enable", permissions=["operate"])
    def enable(self, request: HttpRequest, chosen: QuerySet[KmsKey]) -> None:
        _apply(
            request, chosen, "Enabled", lambda name, by: control.set_enabled(name, True, actor=by)
        )


def _apply(
    request: HttpRequest, chosen: QuerySet[KmsKey], done: str, change: Callable[[str, str], KmsKey]
) -> None:
    for key in chosen:
        try:
            change(key.name, actor(request))
        except StoreError as error:
            messages.error(request, f"{key.name}: {error.message}")
        else:
            messages.success(request, f"{done} {key.name}.")
