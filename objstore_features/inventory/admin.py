"""Inventory reports in the admin."""

from django.contrib import admin

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_features.inventory.models import InventoryReport


@admin.register(InventoryReport)
class InventoryReportAdmin(ReadOnlyAdmin):
    list_display = ("bucket", "name", "last_started", "last_rows", "last_error")
    list_select_related = ("bucket",)
    search_fields = ("bucket__name", "name")
    ordering = ("bucket__name", "name")
