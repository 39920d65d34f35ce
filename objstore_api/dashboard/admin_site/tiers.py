"""Storage classes in the admin, with the declaration that a remote tier is immutable."""

from __future__ import annotations

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest

from buckets.models import StorageClass
from objects.services.tiers import control
from objstore_core.django_helpers.admin_base import ReadOnlyAdmin, actor


@admin.register(StorageClass)
class StorageClassAdmin(ReadOnlyAdmin):
    """Registered storage classes, without their options."""

    list_display = ("name", "coldness", "storage_policy", "backend", "read_through", "immutable")
    fields = (*list_display, "host_key")
    search_fields = ("name",)
    ordering = ("coldness", "name")
    actions = ("declare_immutable", "withdraw_immutable")

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("buckets.change_storageclass")

    @admin.action(description="Declare remote tiers immutable", permissions=["operate"])
    def declare_immutable(self, request: HttpRequest, chosen: QuerySet[StorageClass]) -> None:
        self._set_immutable(request, chosen, True)

    @admin.action(description="Declare remote tiers not immutable", permissions=["operate"])
    def withdraw_immutable(self, request: HttpRequest, chosen: QuerySet[StorageClass]) -> None:
        self._set_immutable(request, chosen, False)

    def _set_immutable(
        self, request: HttpRequest, chosen: QuerySet[StorageClass], immutable: bool
    ) -> None:
        rows = list(chosen.exclude(backend="").exclude(immutable=immutable))
        for row in rows:
            control.update(row.name, immutable=immutable, actor=actor(request))
        self.message_user(request, f"Remote tiers changed: {len(rows)}")
