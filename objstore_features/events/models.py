"""Event targets, and the events that are still to be delivered to them."""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from buckets.configuration.notifications import target_arn
from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed
from objstore_core.tenants.models import Tenant


class EventTarget(models.Model):
    """A destination that an operator has registered."""

    class Kind(models.TextChoices):
        WEBHOOK = "webhook"
        REDIS = "redis"
        CELERY = "celery"
        KAFKA = "kafka"
        AMQP = "amqp", "AMQP"
        NATS = "nats", "NATS"
        MQTT = "mqtt", "MQTT"

    class Format(models.TextChoices):
        S3 = "s3", "S3"
        MINIO = "minio", "MinIO"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField(unique=True)
    kind = models.TextField(choices=Kind.choices)
    format = models.TextField(choices=Format.choices, default="s3", db_default="s3")
    tenant = models.ForeignKey(
        Tenant, null=True, blank=True, on_delete=models.PROTECT, help_text="Empty for all tenants."
    )
    address = models.TextField(help_text="The URL's host, for display.")
    # A `senders.Destination`, encrypted: URLs hold passwords and tokens.
    secret = sealed(models.BinaryField(editable=False), "access-key:event-target:{}")
    last_error = models.TextField(blank=True, default="")
    retries_after = models.DateTimeField(null=True, help_text="Set when many retries have failed.")
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "event_target"

    def __str__(self) -> str:
        return self.name

    @property
    def arn(self) -> str:
        return target_arn(self.name)


class Subscription(models.Model):
    """A bucket's notification rules as they were at the position of the feed's cursor."""

    bucket_id = models.UUIDField(primary_key=True)
    document = models.TextField()

    class Meta:
        db_table = "event_subscription"

    def __str__(self) -> str:
        return str(self.bucket_id)


class Delivery(models.Model):
    """One event for one target; deleted once delivered. A dead letter is no longer tried."""

    target = models.ForeignKey(EventTarget, on_delete=models.CASCADE, db_index=False)
    bucket = models.TextField()
    key = models.TextField(db_collation="C")
    record = models.JSONField()
    dead = models.BooleanField(default=False)
    attempts = models.IntegerField(default=0)
    retry_at = models.DateTimeField(null=True, blank=True)
    last_error = models.TextField(blank=True, default="")
    since = models.DateTimeField(db_default=Now(), help_text="When it was queued, or given up.")

    class Meta:
        db_table = "event_delivery"
        verbose_name_plural = "deliveries"
        indexes = [
            models.Index(fields=["target", "dead", "id"], name="event_delivery_order"),
            models.Index(fields=["dead", "since"], name="event_delivery_age"),
            models.Index(
                fields=["target", "bucket", "key"],
                condition=Q(retry_at__isnull=False),
                name="event_delivery_waiting",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"


class SavedDelivery(models.Model):
    """The journaled copy of a delivery that stayed in the queue for a while; see `checkpoint`."""

    id = models.BigIntegerField(primary_key=True)
    target_id = models.UUIDField()
    bucket = models.TextField()
    key = models.TextField()
    record = models.JSONField()
    dead = models.BooleanField()
    since = models.DateTimeField()
    last_error = models.TextField(blank=True)

    class Meta:
        db_table = "event_saved"
        verbose_name_plural = "saved deliveries"

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"


class Checkpoint(models.Model):
    """One row: the events of all changes up to this position are delivered or saved."""

    id = models.IntegerField(primary_key=True)
    xid = models.BigIntegerField()
    change_id = models.BigIntegerField()
    complete_until = models.DateTimeField(help_text="No later change is older than this.")
    checked = models.DateTimeField(null=True)

    class Meta:
        db_table = "event_checkpoint"

    def __str__(self) -> str:
        return f"{self.xid}-{self.change_id}"
