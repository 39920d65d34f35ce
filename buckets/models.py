"""Buckets and the documents that configure them.

Not here: what changes them (control), what they hold (objects).

Promise: any change of a bucket or of one of its documents raises the bucket's `revision` and leaves
a `change` row, whoever makes it: triggers do both (sql/buckets.sql).
"""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed
from objstore_core.tenants.models import AccessKey, Tenant

UNVERSIONED = ""
ENABLED = "Enabled"
SUSPENDED = "Suspended"
VERSIONING = (UNVERSIONED, ENABLED, SUSPENDED)

FAST = "fast"
STRICT = "strict"

DOCUMENT_KINDS = (
    "accelerate",
    "acl",
    "analytics",
    "audit",
    "cell_role",
    "conflict",
    "container_acl",
    "container_metadata",
    "cors",
    "encryption",
    "iceberg",
    "intelligent_tiering",
    "inventory",
    "lifecycle",
    "logging",
    "metrics",
    "mfa_delete",
    "notification",
    "object_lock",
    "ownership",
    "policy",
    "public_access",
    "replication",
    "request_payment",
    "tagging",
    "version_retention",
    "website",
)


class Bucket(models.Model):
    """A bucket; its name is global."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    tenant = models.ForeignKey(Tenant, on_delete=models.PROTECT, related_name="buckets")
    name = models.TextField(unique=True, db_collation="C")
    container_name = models.TextField(
        null=True,
        blank=True,
        db_collation="C",
        help_text="Its name in the Swift API, if that differs.",
    )
    region = models.TextField()
    versioning = models.TextField(
        choices=[(UNVERSIONED, "never enabled"), (ENABLED, ENABLED), (SUSPENDED, SUSPENDED)],
        default=UNVERSIONED,
        blank=True,
    )
    storage_policy = models.TextField(default="ec-6-3")
    follows_default = models.BooleanField(
        null=True,
        blank=True,
        help_text="Whether its policy changes with the store's default. Empty: not decided yet.",
    )
    policy_changed = models.DateTimeField(
        null=True,
        blank=True,
        help_text="When it last followed the default; empty once no data awaits re-encoding.",
    )
    ack = models.TextField(choices=[(FAST, FAST), (STRICT, STRICT)], default=FAST)
    object_lock = models.BooleanField(default=False)
    # The defaults differ: only rows of a release that did not enforce ACLs lack this column.
    legacy_acls = models.BooleanField(
        default=False,
        db_default=True,
        help_text="Ignore public ACLs until the public access block is set or deleted.",
    )
    quota_bytes = models.BigIntegerField(null=True, blank=True)
    quota_objects = models.BigIntegerField(null=True, blank=True)
    rate_limit = models.IntegerField(null=True, blank=True, help_text="Requests per second.")
    needs_lease = models.BooleanField(
        null=True, editable=False, help_text="Its standby may take over without an operator."
    )
    revision = models.BigIntegerField(default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "bucket"
        constraints = [
            models.CheckConstraint(
                condition=Q(name__regex=r"^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$"), name="bucket_name"
            ),
            models.CheckConstraint(
                condition=Q(versioning__in=VERSIONING), name="bucket_versioning"
            ),
            models.CheckConstraint(condition=Q(ack__in=[FAST, STRICT]), name="bucket_ack"),
            models.CheckConstraint(
                condition=Q(object_lock=False) | Q(versioning=ENABLED), name="bucket_lock_versions"
            ),
            models.CheckConstraint(
                condition=Q(quota_bytes__gte=0, quota_objects__gte=0, rate_limit__gte=1),
                name="bucket_limits",
            ),
            models.UniqueConstraint(
                fields=["tenant", "container_name"],
                condition=Q(container_name__isnull=False),
                name="bucket_container_name",
            ),
        ]
        indexes = [models.Index(fields=["tenant", "name"], name="bucket_of_tenant")]

    def __str__(self) -> str:
        return self.name


class BucketDocument(models.Model):
    """One configuration document of a bucket, kept as it was sent."""

    id = models.BigAutoField(primary_key=True)
    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, related_name="documents")
    kind = models.TextField(choices=[(kind, kind) for kind in DOCUMENT_KINDS])
    body = models.TextField()
    revision = models.BigIntegerField(default=0, editable=False)
    changed = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "bucket_document"
        verbose_name = "bucket document"
        constraints = [
            models.UniqueConstraint(fields=["bucket", "kind"], name="bucket_document_once"),
            models.CheckConstraint(
                condition=Q(kind__in=DOCUMENT_KINDS), name="bucket_document_kind"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.bucket_id} {self.kind}"


class StorageClass(models.Model):
    """A class that an operator mapped to a storage policy or to a remote tier."""

    name = models.TextField(primary_key=True)
    coldness = models.IntegerField(help_text="Transitions only lead to colder classes.")
    storage_policy = models.TextField(blank=True)
    backend = models.TextField(blank=True)
    options = sealed(
        models.BinaryField(null=True, help_text="JSON, encrypted under the master key."),
        "storage-class:{}",
        named_by="name",
    )
    read_through = models.BooleanField(default=False)
    immutable = models.BooleanField(
        default=False,
        db_default=False,
        help_text="The tier itself protects its data, so locked versions keep no local copy.",
    )
    host_key = models.TextField(
        null=True,
        blank=True,
        help_text="The pinned key of an SFTP server. Null pins the next key that it offers.",
    )

    class Meta:
        db_table = "storage_class"
        verbose_name_plural = "storage classes"
        constraints = [
            models.CheckConstraint(
                condition=Q(backend="", options__isnull=True) & ~Q(storage_policy="")
                | Q(storage_policy="", options__isnull=False) & ~Q(backend=""),
                name="storage_class_local_or_remote",
            ),
        ]

    def __str__(self) -> str:
        return self.name


# The next two have no foreign key constraints, because earlier releases must still be able to
# delete a tenant, bucket or key. A row that they leave behind is never found again.


class AccountMetadata(models.Model):
    """A tenant's `X-Account-Meta-*` headers in the Swift API."""

    tenant = models.OneToOneField(
        Tenant, primary_key=True, on_delete=models.CASCADE, db_constraint=False, related_name="+"
    )
    items = models.JSONField(default=dict)

    class Meta:
        db_table = "account_metadata"
        verbose_name = verbose_name_plural = "Swift account metadata"

    def __str__(self) -> str:
        return str(self.tenant_id)


class TempUrlKey(models.Model):
    """A key for Swift's temporary URLs. They act as the access key that set it."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    tenant = models.ForeignKey(
        Tenant, on_delete=models.CASCADE, db_constraint=False, related_name="+"
    )
    bucket = models.ForeignKey(
        Bucket,
        null=True,
        blank=True,
        on_delete=models.CASCADE,
        db_constraint=False,
        related_name="+",
        help_text="Empty for a key of the whole account.",
    )
    slot = models.SmallIntegerField()
    secret = sealed(models.BinaryField(editable=False), "temp-url-key:{}")
    access_key = models.ForeignKey(
        AccessKey, on_delete=models.CASCADE, db_constraint=False, related_name="+"
    )
    user_id = models.UUIDField()
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "temp_url_key"
        verbose_name = "temporary URL key"

    def __str__(self) -> str:
        return f"{self.bucket_id or self.tenant_id} key {self.slot}"


class AccessLevel(models.Model):
    """A level of INTELLIGENT_TIERING that an operator has mapped."""

    name = models.TextField(primary_key=True)
    days = models.IntegerField(null=True, help_text="Unread days after which objects move here.")
    storage_policy = models.TextField(blank=True, db_default="")
    drive_group = models.TextField(blank=True, db_default="")
    tier = models.TextField(blank=True, db_default="", help_text="A remote storage class.")

    class Meta:
        db_table = "access_level"

    def __str__(self) -> str:
        return self.name


class NamespaceEntry(models.Model):
    """A bucket of the namespace, in whichever cell. Only the directory changes these rows."""

    class State(models.TextChoices):
        CREATING = "creating"
        ACTIVE = "active"
        DELETING = "deleting"

    name = models.TextField(primary_key=True, db_collation="C")
    id = models.UUIDField(db_index=True)
    tenant = models.ForeignKey(
        Tenant, on_delete=models.PROTECT, db_constraint=False, db_index=False, related_name="+"
    )
    container_name = models.TextField(null=True, blank=True, db_collation="C")
    region = models.TextField()
    created = models.DateTimeField()
    cell = models.TextField(help_text="Its home.")
    standby = models.TextField(blank=True, default="", help_text="A cell with a complete copy.")
    failed_from = models.TextField(blank=True, default="", help_text="Its home before a failover.")
    epoch = models.BigIntegerField(default=0, help_text="Raised by each change of home.")
    state = models.TextField(choices=State.choices)
    changed = models.DateTimeField(db_default=Now(), help_text="When its state last changed.")

    class Meta:
        db_table = "namespace_bucket"
        verbose_name = "namespace bucket"
        constraints = [
            models.UniqueConstraint(
                fields=["tenant", "container_name"],
                condition=Q(container_name__isnull=False),
                name="namespace_bucket_container",
            )
        ]
        indexes = [
            models.Index(fields=["tenant", "name"], name="namespace_bucket_of_tenant"),
            models.Index(fields=["cell"], name="namespace_bucket_of_cell"),
        ]

    def __str__(self) -> str:
        return self.name
