"""Cells, bucket names and mirrors in the admin."""

from django.contrib import admin

from buckets.models import NamespaceEntry
from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_features.namespace.models import (
    AutoFailover,
    Cell,
    CellStatus,
    Holding,
    JoinToken,
    Lease,
    LogEntry,
    Mirror,
    Namespace,
    Notice,
    PendingItem,
    SyncState,
    Tombstone,
)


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


@admin.register(Namespace)
class NamespaceAdmin(ReadOnlyAdmin):
    fields = list_display = ("id", "cell", "directory", "term")


@admin.register(SyncState)
class SyncStateAdmin(ReadOnlyAdmin):
    list_display = ("origin", "position", "pruned", "synced")


@admin.register(LogEntry)
class LogEntryAdmin(ReadOnlyAdmin):
    list_display = ("position", "table_name", "row_key", "at")
    ordering = ("-position",)


@admin.register(JoinToken)
class JoinTokenAdmin(ReadOnlyAdmin):
    fields = list_display = ("expires_at", "cell")
    ordering = ("-expires_at",)


@admin.register(CellStatus)
class CellStatusAdmin(ReadOnlyAdmin):
    list_display = ("name", "seen", "report")
    ordering = ("name",)


@admin.register(Holding)
class HoldingAdmin(ReadOnlyAdmin):
    list_display = ("bucket_id", "epoch", "home")


@admin.register(PendingItem)
class PendingItemAdmin(ReadOnlyAdmin):
    list_display = ("mirror", "kind", "key", "size", "since", "last_error")
    ordering = ("id",)


@admin.register(Tombstone)
class TombstoneAdmin(ReadOnlyAdmin):
    list_display = ("id", "bucket_id", "is_expiry", "created")
    ordering = ("-created",)


@admin.register(Notice)
class NoticeAdmin(ReadOnlyAdmin):
    list_display = ("created", "kind", "subject", "text")
    ordering = ("-created",)


@admin.register(AutoFailover)
class AutoFailoverAdmin(ReadOnlyAdmin):
    fields = list_display = ("id", "members", "max_lag_s", "is_armed")


@admin.register(Lease)
class LeaseAdmin(ReadOnlyAdmin):
    list_display = ("__str__", "valid_until", "promised_until", "fenced_at", "safe_at")
    ordering = ("peer",)
