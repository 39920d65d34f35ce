"""Remotes, the links from buckets to destinations, their backlog, and imports."""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from buckets.models import Bucket
from core.names import new_id
from tenants.models import Tenant


class Remote(models.Model):
    """Another deployment or S3 server, as an operator registered it."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField(unique=True)
    endpoint = models.TextField()
    region = models.TextField()
    access_key = models.TextField()
    secret = models.BinaryField(editable=False)
    is_objstore = models.BooleanField(help_text="It accepts replicas with their ids and times.")
    tenant = models.ForeignKey(
        Tenant, null=True, blank=True, on_delete=models.PROTECT, help_text="Empty for all tenants."
    )
    bandwidth = models.BigIntegerField(default=0, help_text="Bytes per second; 0 for no limit.")
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "remote"

    def __str__(self) -> str:
        return self.name


class Link(models.Model):
    """One destination of a bucket's rules. Without a remote it is a bucket of this deployment."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE)
    remote = models.ForeignKey(Remote, null=True, blank=True, on_delete=models.PROTECT)
    destination = models.TextField()
    last_error = models.TextField(blank=True, default="")
    report = models.JSONField(null=True, blank=True, help_text="The result of the last comparison.")

    class Meta:
        db_table = "replication_link"
        constraints = [
            models.UniqueConstraint(fields=["bucket", "destination"], name="replication_link_once")
        ]

    def __str__(self) -> str:
        return f"{self.bucket} to {self.destination}"

    @property
    def target_bucket(self) -> str:
        return self.destination.rpartition(":")[2]


class Transfer(models.Model):
    """A change that a link's destination does not have yet; deleted once it has."""

    class Action(models.TextChoices):
        PUT = "put"
        AMEND = "amend"
        DELETE = "delete"
        # A put that also restores a version which was deleted at the destination.
        REPAIR = "repair"

    link = models.ForeignKey(Link, on_delete=models.CASCADE, db_index=False)
    action = models.TextField(choices=Action.choices)
    key = models.TextField(db_collation="C")
    version_id = models.UUIDField(db_index=True, help_text="For a delete, the version's identity.")
    size = models.BigIntegerField(default=0)
    since = models.DateTimeField(db_default=Now())
    attempts = models.IntegerField(default=0)
    retry_at = models.DateTimeField(null=True, blank=True)
    last_error = models.TextField(blank=True, default="")

    class Meta:
        db_table = "replication_transfer"
        indexes = [
            models.Index(fields=["link", "id"], name="replication_transfer_order"),
            models.Index(
                fields=["link", "key"],
                condition=Q(retry_at__isnull=False),
                name="replication_transfer_waiting",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.action} {self.key}"


class PlainReplica(models.Model):
    """The id that a plain S3 server gave to one of our versions."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    link = models.ForeignKey(Link, on_delete=models.CASCADE, db_index=False)
    identity = models.UUIDField()
    remote_id = models.TextField(blank=True, help_text="Empty if the bucket there has no versions.")

    class Meta:
        db_table = "replication_plain_replica"
        constraints = [
            models.UniqueConstraint(fields=["link", "identity"], name="replication_plain_once")
        ]

    def __str__(self) -> str:
        return self.identity.hex


class Import(models.Model):
    """One run of `import`."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    remote = models.ForeignKey(Remote, on_delete=models.CASCADE)
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE)
    buckets = models.JSONField()
    copied_versions = models.BigIntegerField(default=0)
    copied_bytes = models.BigIntegerField(default=0)
    position = models.JSONField(null=True, blank=True, help_text="Bucket number, phase and key.")
    report = models.JSONField(default=dict)
    created = models.DateTimeField(db_default=Now())
    finished = models.DateTimeField(null=True, blank=True)

    class Meta:
        db_table = "import_run"

    def __str__(self) -> str:
        return f"import from {self.remote}"
