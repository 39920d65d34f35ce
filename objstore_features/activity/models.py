"""The history's tables. They have no foreign keys, so recording never waits for a tenant's row."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import Now

from objstore_core.django_helpers.sealed_columns import sealed


class TrafficSample(models.Model):
    """The requests that ended within `step_s` seconds from `at`, summed over all processes."""

    tenant_id = models.UUIDField(help_text="All zeros for the whole store.")
    step_s = models.IntegerField()
    at = models.DateTimeField()
    client_errors = models.BigIntegerField()
    server_errors = models.BigIntegerField()
    bytes_in = models.BigIntegerField()
    bytes_out = models.BigIntegerField()
    latencies = ArrayField(models.BigIntegerField(), help_text="Requests in each histogram bucket.")

    class Meta:
        db_table = "traffic_sample"
        constraints = [
            models.UniqueConstraint(fields=["tenant_id", "step_s", "at"], name="traffic_sample_key")
        ]

    def __str__(self) -> str:
        return f"{self.step_s} s from {self.at}"


class FailedRequest(models.Model):
    """The first of `count` similar failures within a few seconds."""

    tenant_id = models.UUIDField(help_text="All zeros if it concerns no tenant.")
    at = models.DateTimeField()
    count = models.IntegerField()
    operation = models.TextField()
    resource = models.TextField()
    status = models.IntegerField()
    code = models.TextField()
    reason = models.TextField()
    principal = models.TextField()
    address = models.TextField()
    request_id = models.TextField()
    explanation = models.TextField(db_default="{}", help_text="JSON: what decided the failure.")

    class Meta:
        db_table = "failed_request"
        indexes = [models.Index(fields=["tenant_id", "id"], name="failed_request_tenant")]

    def __str__(self) -> str:
        return self.request_id


class RequestWatch(models.Model):
    """A live view's filter, and the latest requests that matched it."""

    tenant_id = models.UUIDField(null=True, help_text="Empty for all tenants.")
    term = models.TextField()
    expires_at = models.DateTimeField()
    seen = models.BigIntegerField(default=0, help_text="Matching requests, including dropped ones.")
    requests = models.JSONField(default=list, help_text="Oldest first.")

    class Meta:
        db_table = "request_watch"
        verbose_name_plural = "request watches"

    def __str__(self) -> str:
        return self.term or "All requests"


class CapacitySample(models.Model):
    """The raw capacity of all disks, at most once an hour."""

    at = models.DateTimeField(unique=True)
    size_bytes = models.BigIntegerField()
    used_bytes = models.BigIntegerField()

    class Meta:
        db_table = "capacity_sample"

    def __str__(self) -> str:
        return str(self.at)


class DailyTraffic(models.Model):
    """One bucket's requests on one day in UTC. The row outlives the bucket."""

    id = models.BigAutoField(primary_key=True)
    day = models.DateField()
    tenant_id = models.UUIDField()
    bucket = models.TextField(db_collation="C", help_text="Empty for the tenant's other requests.")
    requests = models.BigIntegerField()
    bytes_in = models.BigIntegerField()
    bytes_out = models.BigIntegerField()
    journaled_requests = models.BigIntegerField(
        db_default=0, help_text="The counts are copied to the journal only when this changes."
    )

    class Meta:
        db_table = "daily_traffic"
        verbose_name_plural = "daily traffic"
        constraints = [
            models.UniqueConstraint(fields=["tenant_id", "day", "bucket"], name="daily_traffic_key")
        ]
        indexes = [models.Index(fields=["day"], name="daily_traffic_day")]

    def __str__(self) -> str:
        return f"{self.bucket} on {self.day}"


class NotificationAddress(models.Model):
    """Where messages about the store's problems go, or its heartbeat."""

    name = models.TextField(primary_key=True)
    url = sealed(models.BinaryField(), "notification-address:{}", named_by="name")
    service = models.TextField()
    is_heartbeat = models.BooleanField()

    class Meta:
        db_table = "notification_address"
        verbose_name_plural = "notification addresses"

    def __str__(self) -> str:
        return self.name


class Acknowledgement(models.Model):
    """A warning of status that an operator has accepted."""

    key = models.TextField(primary_key=True, help_text="The problem's code and subject.")
    actor = models.TextField()
    at = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "acknowledgement"

    def __str__(self) -> str:
        return self.key
