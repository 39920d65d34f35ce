"""Trails and their undelivered records. They outlive their bucket and its tenant."""

from django.db import models
from django.db.models.functions import Now

from buckets.configuration.audit import BucketAudit
from objstore_core.base.names import new_id


class Trail(models.Model):
    """The records of one bucket for one destination. A trigger on the setting writes this row."""

    id = models.UUIDField(primary_key=True)
    source_id = models.UUIDField(help_text="The audited bucket.")
    name = models.TextField(db_index=True, help_text="The audited bucket's name.")
    tenant_id = models.UUIDField()
    account_id = models.TextField()
    canonical_id = models.TextField()
    document = models.JSONField()
    backlog = models.BigIntegerField(db_default=0, help_text="As last counted.")
    last_error = models.TextField(blank=True, db_default="")

    class Meta:
        db_table = "audit_trail"

    def __str__(self) -> str:
        return f"{self.name} to {self.destination}"

    @property
    def settings(self) -> BucketAudit:
        return BucketAudit(**self.document)

    @property
    def destination(self) -> str:
        settings = self.settings
        return settings.event_target or f"s3://{settings.target_bucket}/{settings.target_prefix}"

    @property
    def folder(self) -> str:
        """What the names of its files start with, after the prefix."""
        return f"{self.name}/{self.id.hex}/"


class Record(models.Model):
    """A record that is not part of a chain yet."""

    id = models.UUIDField(primary_key=True)
    # Without a constraint, whose check would make all of a bucket's commits lock one row.
    trail = models.ForeignKey(Trail, models.DO_NOTHING, db_constraint=False, db_index=False)
    position = models.BigIntegerField()
    at = models.DateTimeField()
    body = models.TextField(help_text="JSON. A denied request may hold text that jsonb refuses.")

    class Meta:
        db_table = "audit_record"
        indexes = [models.Index(fields=["trail", "position"], name="audit_record_order")]

    def __str__(self) -> str:
        return str(self.id)


class Chain(models.Model):
    """The part of a trail that one run of the database has numbered and hashed."""

    id = models.UUIDField(primary_key=True, default=new_id)
    trail = models.ForeignKey(Trail, models.DO_NOTHING, db_constraint=False)
    database_run = models.TextField()
    length = models.BigIntegerField(default=0)
    head = models.TextField(default="", help_text="The hash of its last record.")
    delivered = models.BigIntegerField(default=0)
    delivered_head = models.TextField(default="")
    unsent = models.TextField(default="", help_text="The file with the records after those.")
    extended = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "audit_chain"

    def __str__(self) -> str:
        return self.id.hex
