"""Cells, bucket names and mirrors in the admin."""

from django.contrib import admin

from buckets.models import NamespaceEntry
from objstore_django.admin_base import ReadOnlyAdmin
from objstore_namespace.models import Cell, Mirror


@admin.register(Cell)
class CellAdmin(ReadOnlyAdmin):
    list_display = ("name", "region", "addresses", "accepts_buckets", "default_standby")
    ordering = ("name",)


@admin.register(NamespaceEntry)
class NamespaceEntryAdmin(ReadOnlyAdmin):
    list_display = ("name", "cell", "standby", "region", "state", "epoch")
    search_fields = ("name",)
    ordering = ("name",)


@admin.register(Mirror)
class MirrorAdmin(ReadOnlyAdmin):
    list_display = ("bucket_name", "cell", "purpose", "state", "sent", "last_error")
    search_fields = ("bucket_name",)
    ordering = ("bucket_name", "cell")
