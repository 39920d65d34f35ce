"""`manage.py flush_journal`: the last step of a clean stop, before the nodes end."""

from contextlib import suppress
from importlib import import_module
from typing import Any

from django.core.management.base import CommandError
from django.db import DatabaseError

from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers.commands import StoreCommand
from objstore_core.jobs.models import OutsidePlace
from objstore_features.activity import daily
from objstore_features.backup import archiver
from objstore_features.backup.models import BackupState
from objstore_site.home import location
from objstore_site.home.drives import present_drives
from objstore_site.preparation import new_copy
from objstore_site.preparation.recognition import recognize_drives
from workers.handlers.journaling.journal_flush import flush, update_marks


class Command(StoreCommand):
    help = "Copy all committed metadata changes to the drives now."
    requires_system_checks: list[str] = []

    def handle(self, *args: Any, **options: Any) -> None:
        while daily.journal_counts() == daily.BATCH:
            continue
        if strict_paths.exists(config().home / location.FILE):
            with suppress(DatabaseError, OSError, StoreError):  # the flush matters more
                recognize_drives(present_drives(config()))
        if why := flush():
            raise CommandError(f"The journal cannot be flushed. {why}")
        self.stdout.write("The journal is up to date.")
        if why := update_marks():
            self.stderr.write(f"The drives were not marked. {why}")
        # So that a stopped store can be restored up to its last commit.
        if BackupState.objects.exclude(chain="").exists() and not new_copy.shares_backups(config()):
            try:
                archiver.archive_new_wal(lambda: None)
            except (StoreError, OSError) as error:
                self.stderr.write(f"The last WAL was not archived: {error}")
        if OutsidePlace.objects.exists():
            import_module("objstore_site.hosts.takeover").record_stop()
