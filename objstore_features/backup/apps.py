"""The Django application `objstore_backup`."""

from django.apps import AppConfig


class BackupConfig(AppConfig):
    name = "objstore_features.backup"
    label = "objstore_backup"
    verbose_name = "Database backups"
