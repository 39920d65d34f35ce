"""Backups in the admin, read-only."""

from django.contrib import admin

from objstore_core.django_helpers.admin_base import ReadOnlyAdmin
from objstore_features.backup.models import Backup, BackupSettings, BackupState


@admin.register(Backup)
class BackupAdmin(ReadOnlyAdmin):
    list_display = ("id", "state", "finished", "restorable_until", "tested", "stored_bytes")
    list_filter = ("state",)
    search_fields = ("^id",)
    ordering = ("-finished",)


@admin.register(BackupState)
class BackupStateAdmin(ReadOnlyAdmin):
    list_display = ("destination", "attempted", "archived", "error", "wal_error", "unavailable")
    search_fields = ("destination",)


@admin.register(BackupSettings)
class BackupSettingsAdmin(ReadOnlyAdmin):
    list_display = ("id", "destination", "enabled", "interval_s", "keep_s", "keep_at_most")
    search_fields = ("destination",)
    exclude = ("options",)
