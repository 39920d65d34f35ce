"""The settings and progress of backups, and a copy of the catalog for monitoring.

The destination is the authority on which backups exist; a restore reads none of these rows.
"""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from objstore_core.django_helpers.sealed_columns import sealed


class Backup(models.Model):
    """One base backup, as the destination listed it last."""

    class State(models.TextChoices):
        VERIFIED = "verified"
        UNTESTED = "untested"
        FAILED = "failed"
        INCOMPLETE = "incomplete"

    id = models.TextField(primary_key=True)
    state = models.TextField(choices=State.choices)
    finished = models.DateTimeField(help_text="The earliest time that it can be restored to")
    restorable_until = models.DateTimeField(null=True)
    tested = models.DateTimeField(null=True)
    chain = models.TextField(help_text="The chain that still extends it without a gap, if any")
    size_bytes = models.BigIntegerField()
    stored_bytes = models.BigIntegerField(help_text="Compressed, for one copy")

    class Meta:
        db_table = "backup"

    def __str__(self) -> str:
        return self.id


class BackupState(models.Model):
    """The schedule and the position of the WAL archiver. At most one row."""

    id = models.SmallIntegerField(primary_key=True, default=1, editable=False)
    created = models.DateTimeField(db_default=Now())
    destination = models.TextField(db_default="")
    attempted = models.DateTimeField(null=True, help_text="When the last base backup began")
    failures = models.IntegerField(db_default=0, help_text="Failed base backups in a row")
    error = models.TextField(db_default="")
    unavailable = models.TextField(db_default="", help_text="Why the server allows no backups")
    chain = models.TextField(db_default="", help_text="The unbroken run of WAL being archived")
    timeline = models.IntegerField(db_default=0, help_text="The last whose history is archived")
    archived_lsn = models.BigIntegerField(db_default=0)
    archived = models.DateTimeField(null=True, help_text="All commits before this are archived")
    polled = models.DateTimeField(null=True, help_text="When the WAL archiver last ran")
    wal_error = models.TextField(db_default="")
    wal_unavailable = models.TextField(db_default="", help_text="Why no WAL can be archived")
    maintained = models.DateTimeField(null=True, help_text="When retention was last applied")
    maintenance_error = models.TextField(db_default="")
    degraded_files = models.IntegerField(db_default=0, help_text="Files that lack a copy")
    target_lsn = models.BigIntegerField(db_default=0, help_text="Nothing later is archived")
    server = models.TextField(db_default="", help_text="The server known to continue the chain")
    tested = models.DateTimeField(null=True, help_text="When the chain last passed a restore test")
    tested_branch = models.TextField(db_default="", help_text="The chain and timeline of that test")
    test_attempted = models.DateTimeField(null=True, help_text="When an unfinished test began")
    test_error = models.TextField(db_default="")

    class Meta:
        db_table = "backup_state"
        verbose_name_plural = "backup state"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="backup_state_one_row")]

    def __str__(self) -> str:
        return "Backup state"

    @property
    def branch(self) -> str:
        """The chain and the timeline that are being archived."""
        return f"{self.chain}/{self.timeline}"

    @classmethod
    def load(cls) -> BackupState:
        """The row, which is created on first use."""
        return cls.objects.get_or_create(id=1)[0]

    @classmethod
    def change(cls, **columns: object) -> None:
        """Update only these columns: the base backup and the archiver run at the same time."""
        cls.objects.update(**columns)


class BackupSettings(models.Model):
    """What an operator has saved for all hosts. At most one row; empty columns set nothing."""

    id = models.SmallIntegerField(primary_key=True, default=1, editable=False)
    destination = models.TextField(blank=True, default="", help_text="A storage backend")
    # The backend's options as JSON, encrypted with the master key.
    options = sealed(models.BinaryField(default=b"", editable=False), "backup-options")
    enabled = models.BooleanField(null=True)
    interval_s = models.IntegerField(null=True)
    keep_s = models.IntegerField(null=True)
    keep_at_most = models.IntegerField(null=True)

    class Meta:
        db_table = "backup_settings"
        verbose_name_plural = "backup settings"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="backup_settings_one_row")]

    def __str__(self) -> str:
        return "Backup settings"
