"""The histories that the database contains, and how its drives compare with them.

The functions in `sql/history.sql` and the recovery commands write these rows.
"""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now


class DatabaseHistory(models.Model):
    """One run of a primary database, from a start, a promotion or a recovery to the next."""

    id = models.UUIDField(primary_key=True)
    number = models.BigIntegerField(help_text="Ascends from each history to its successor")
    cause = models.TextField(help_text="start, rebuild, restore, standby or reconcile")
    server = models.TextField()
    is_current = models.BooleanField()
    position = models.BigIntegerField(
        help_text="The transaction up to which this database accounts for the history"
    )
    first_change = models.BigIntegerField()
    lineage = models.UUIDField(null=True, help_text="The journal's lineage when it began")
    began = models.DateTimeField(db_default=Now())
    inherited = models.JSONField(null=True, help_text="What it has of the history before it")

    class Meta:
        db_table = "database_history"
        verbose_name_plural = "database histories"

    def __str__(self) -> str:
        return f"{self.number} ({self.cause})"


class DriveCoverage(models.Model):
    """Whether the database accounts for everything that was written to a drive."""

    class State(models.TextChoices):
        COVERED = "covered"
        AHEAD = "ahead"
        UNVERIFIED = "unverified"

    drive = models.OneToOneField(
        "storage_nodes.Drive", models.CASCADE, primary_key=True, db_constraint=False
    )
    state = models.TextField(choices=State.choices)
    history = models.UUIDField(null=True, help_text="The history that last compared the drive")
    lineage = models.UUIDField(
        null=True, help_text="The journal in the mark of a drive that is ahead"
    )
    journal_number = models.BigIntegerField(
        null=True, help_text="The last journal file known to the recovery that missed the drive"
    )
    has_newer_rules = models.BooleanField(
        null=True, help_text="Whether a drive that is ahead may have newer access rules or locks"
    )

    class Meta:
        db_table = "drive_coverage"

    def __str__(self) -> str:
        return f"{self.drive_id}: {self.state}"


class DivergedRow(models.Model):
    """What a recovery changed or found, kept while another history can still be merged."""

    id = models.BigAutoField(primary_key=True)
    history = models.UUIDField(help_text="The history that the recovery began")
    table_name = models.TextField()
    key = models.JSONField()
    operation = models.TextField()
    digests = models.JSONField(null=True, help_text="Details that depend on the operation")

    class Meta:
        db_table = "diverged_row"

    def __str__(self) -> str:
        return f"{self.table_name} {self.key}"


class MetadataCheck(models.Model):
    """The result of the last check of the database. There is at most one row."""

    single = models.BooleanField(primary_key=True, db_default=True)
    checked = models.DateTimeField(null=True, help_text="When the last whole check began")
    took_s = models.FloatField(db_default=0.0)
    compared = models.DateTimeField(null=True, help_text="When the rows last matched the journal")
    origin = models.TextField(db_default="", help_text="The server and timeline that were checked")
    damage = models.TextField(db_default="")
    is_wrong = models.BooleanField(db_default=False, help_text="Requests would get wrong answers")
    former_journal = models.JSONField(null=True, help_text="Where the previous lineage ended")

    class Meta:
        db_table = "metadata_check"

    def __str__(self) -> str:
        return self.damage or "No damage was found."
