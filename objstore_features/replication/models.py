"""Remotes, the links from buckets to destinations, their backlog, and imports."""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from buckets.models import Bucket
from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed
from objstore_core.tenants.models import Tenant

# Transfers up to the first size are small, and those above the second go in several requests.
SMALL_BYTES, PIECE_BYTES = 1 << 20, 16 << 20
SIZE_CLASSES = {
    "small": Q(size__lte=SMALL_BYTES),
    "medium": Q(size__gt=SMALL_BYTES, size__lte=PIECE_BYTES),
    "large": Q(size__gt=PIECE_BYTES),
}
# The `history` of a link that has not asked its destination yet.
NEW_LINK = "new"


class Remote(models.Model):
    """Another deployment or S3 server, as an operator registered it."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField(unique=True)
    endpoint = models.TextField()
    region = models.TextField()
    access_key = models.TextField()
    secret = sealed(models.BinaryField(editable=False), "access-key:remote:{}")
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
    is_tracked = models.BooleanField(
        default=True,
        db_default=False,
        help_text="False until the versions that an earlier release sent have their selections.",
    )
    is_inherited = models.BooleanField(
        default=False, db_default=False, help_text="It has the id from the bucket's former home."
    )
    history = models.TextField(
        blank=True,
        default=NEW_LINK,
        db_default="",
        help_text="The destination's history that is known to have all that was sent.",
    )
    probed = models.DateTimeField(
        null=True, blank=True, help_text="When the destination was asked for its history."
    )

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
        # At a plain server, another copy of a version that an older one has hidden.
        REORDER = "reorder"

    link = models.ForeignKey(Link, on_delete=models.CASCADE, db_index=False)
    action = models.TextField(choices=Action.choices)
    key = models.TextField(db_collation="C")
    version_id = models.UUIDField(db_index=True, help_text="For a delete, the version's identity.")
    size = models.BigIntegerField(default=0)
    since = models.DateTimeField(db_default=Now())
    attempts = models.IntegerField(default=0)
    retry_at = models.DateTimeField(null=True, blank=True)
    last_error = models.TextField(blank=True, default="")
    is_marker = models.BooleanField(default=False, db_default=False)
    sent_bytes = models.BigIntegerField(default=0, db_default=0)
    attempted_at = models.DateTimeField(
        null=True, blank=True, help_text="The destination may have had the version since then."
    )
    # Only for plain servers.
    etag = models.TextField(blank=True, default="", db_default="", help_text="Of what was sent.")
    upload_id = models.TextField(blank=True, default="", db_default="")
    part_etags = models.JSONField(null=True, blank=True)

    class Meta:
        db_table = "replication_transfer"
        indexes = [
            models.Index(fields=["link", "id"], name="replication_transfer_order"),
            models.Index(fields=["link", "key", "id"], name="replication_transfer_key"),
            *(
                models.Index(
                    fields=["link", "id"],
                    condition=SIZE_CLASSES[name],
                    name=f"replication_transfer_{name}",
                )
                for name in ("medium", "large")
            ),
            models.Index(
                fields=["link", "key"],
                condition=Q(retry_at__isnull=False),
                name="replication_transfer_waiting",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.action} {self.key}"


class Selection(models.Model):
    """A version that the rules chose for a link. It has arrived unless a transfer still puts it.

    It outlives edits of the rules, and is deleted with the version (sql/backlog.sql).
    """

    # A resync deletes the rows of a removed link, because there may be millions.
    link = models.ForeignKey(
        Link, on_delete=models.DO_NOTHING, db_constraint=False, db_index=False, related_name="+"
    )
    version_id = models.UUIDField()

    class Meta:
        db_table = "replication_selection"
        constraints = [
            models.UniqueConstraint(
                fields=["version_id", "link"], name="replication_selection_once"
            )
        ]

    def __str__(self) -> str:
        return self.version_id.hex


class Handover(models.Model):
    """A version's state for each link, in a cell that has no links for it (sql/handover.sql)."""

    version_id = models.UUIDField(primary_key=True)
    bucket_id = models.UUIDField(db_index=True)
    destinations = models.JSONField()

    class Meta:
        db_table = "replication_handover"

    def __str__(self) -> str:
        return self.version_id.hex


class Resync(models.Model):
    """A pass over a bucket's versions that is still to be done. Unlike its job, it is journaled."""

    bucket = models.OneToOneField(Bucket, primary_key=True, on_delete=models.CASCADE)
    token = models.UUIDField(help_text="Changes with each request, which restarts the pass.")
    backfill = models.JSONField(help_text="The destinations that are to get existing objects.")

    class Meta:
        db_table = "replication_resync"

    def __str__(self) -> str:
        return str(self.bucket_id)


class Tombstone(models.Model):
    """A replicated version that was deleted here, kept as long as the bucket (sql/replica.sql).

    A delete that was sent to another objstore has one too, with the link's id in the digest.
    """

    id = models.UUIDField(primary_key=True, help_text="A digest of bucket, key and identity.")
    bucket_id = models.UUIDField(db_index=True)
    key_digest = models.UUIDField(null=True, blank=True, help_text="Set together with `marker`.")
    marker = models.JSONField(
        null=True, blank=True, help_text="An expired delete marker's identity, time and ordinal."
    )

    class Meta:
        db_table = "replication_tombstone"
        indexes = [
            models.Index(
                fields=["key_digest"],
                condition=Q(key_digest__isnull=False),
                name="replication_tombstone_marker",
            )
        ]

    def __str__(self) -> str:
        return self.id.hex


class PlainReplica(models.Model):
    """The id that a plain S3 server gave to one of our versions."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    link = models.ForeignKey(Link, on_delete=models.CASCADE, db_index=False)
    identity = models.UUIDField()
    remote_id = models.TextField(blank=True, help_text="Empty if the bucket there has no versions.")
    former_ids = models.JSONField(
        null=True, blank=True, help_text="Its earlier copies, if it was sent again."
    )

    class Meta:
        db_table = "replication_plain_replica"
        indexes = [models.Index(fields=["link", "remote_id"], name="replication_plain_remote_id")]
        constraints = [
            models.UniqueConstraint(fields=["link", "identity"], name="replication_plain_once")
        ]

    def __str__(self) -> str:
        return self.identity.hex


class Import(models.Model):
    """One run of `import`."""

    class Mode(models.TextChoices):
        COPY = "copy"
        DRY_RUN = "dry_run"
        FOLLOW = "follow"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    remote = models.ForeignKey(Remote, on_delete=models.CASCADE)
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE)
    buckets = models.JSONField()
    copied_versions = models.BigIntegerField(default=0)
    copied_bytes = models.BigIntegerField(default=0)
    position = models.JSONField(null=True, blank=True, help_text="Bucket number, phase and key.")
    comparison = models.JSONField(
        null=True,
        blank=True,
        help_text="Bucket number, key, buckets left out, and failed listings.",
    )
    report = models.JSONField(default=dict)
    mode = models.TextField(choices=Mode, default=Mode.COPY, db_default=Mode.COPY)
    state = models.JSONField(
        default=dict, db_default={}, help_text="A dry run's plan, or the passes of follow mode."
    )
    identities = models.JSONField(
        default=dict, db_default={}, help_text="Their source, how many came, and the findings."
    )
    finish_requested = models.DateTimeField(null=True, blank=True)
    created = models.DateTimeField(db_default=Now())
    finished = models.DateTimeField(null=True, blank=True)

    class Meta:
        db_table = "import_run"

    def __str__(self) -> str:
        return f"import from {self.remote}"


class ImportedVersion(models.Model):
    """A version that came from a remote. Follow mode deletes no others."""

    id = models.UUIDField(primary_key=True, help_text="The version's id here.")
    remote = models.ForeignKey(Remote, on_delete=models.CASCADE, db_constraint=False)
    version_id = models.TextField(blank=True, help_text="Its id at the source.")
    attributes = models.JSONField(
        null=True, blank=True, help_text="Its tags and lock at the source, once it is here."
    )

    class Meta:
        db_table = "import_version"

    def __str__(self) -> str:
        return self.id.hex


class ImportedIdentity(models.Model):
    """A user, group, policy or service account from a remote. Imports change no others."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    remote = models.ForeignKey(Remote, on_delete=models.CASCADE, db_constraint=False)
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, db_constraint=False)
    kind = models.TextField()
    name = models.TextField()
    local_id = models.TextField(help_text="Tells it from a later one of the same name.")
    fingerprint = models.TextField(help_text="A keyed hash of what was last applied.")

    class Meta:
        db_table = "import_identity"
        verbose_name_plural = "imported identities"
        constraints = [
            models.UniqueConstraint(
                fields=["remote", "tenant", "kind", "name"], name="import_identity_once"
            )
        ]

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class ImportItem(models.Model):
    """A version that an import has listed; deleted once it is copied or reported."""

    run = models.ForeignKey(Import, on_delete=models.CASCADE, db_index=False, related_name="items")
    bucket_id = models.UUIDField()
    key = models.TextField(db_collation="C")
    version = models.JSONField(help_text="As the source listed it.")
    known_tags = models.JSONField(null=True, blank=True, help_text="Set if it is here already.")
    size = models.BigIntegerField(help_text="The bytes to copy.")
    attempts = models.IntegerField(default=0)
    retry_at = models.DateTimeField(null=True, blank=True)
    last_error = models.TextField(blank=True, default="")

    class Meta:
        db_table = "import_item"
        indexes = [
            models.Index(fields=["run", "bucket_id", "key", "id"], name="import_item_key"),
            *(
                models.Index(fields=["run", "id"], condition=sizes, name=f"import_item_{name}")
                for name, sizes in SIZE_CLASSES.items()
            ),
        ]

    def __str__(self) -> str:
        return self.key


class MinioVolume(models.Model):
    """The volume that the store was started on. See docs/formats/minio-volume.md."""

    id = models.UUIDField(primary_key=True, help_text="MinIO's deployment id.")
    state = models.TextField()
    drive_count = models.IntegerField()
    paths = models.JSONField(default=list, help_text="The drives that the last start found.")
    problem = models.TextField(blank=True, help_text="Why that start could not open them.")
    activity = models.JSONField(help_text="When MinIO last used each drive.")
    damaged = models.JSONField(default=list, help_text="The first keys whose reads have failed.")
    totals = models.JSONField(default=dict)
    report = models.JSONField(default=dict, help_text="What the switch left out.")
    kept = models.JSONField(default=dict, help_text="The keys that the conversion left.")
    position = models.JSONField(null=True, help_text="The last bucket and key done, in hex.")
    converted_bytes = models.BigIntegerField(default=0)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "minio_volume"
        verbose_name = "MinIO volume"

    def __str__(self) -> str:
        return str(self.id)


class MinioRelease(models.Model):
    """A version on MinIO's volume that was deleted here, or copied."""

    id = models.UUIDField(primary_key=True, default=new_id)
    path = models.TextField(db_collation="C")
    label = models.TextField(blank=True, help_text="Empty once the key's files are being deleted.")
    holder = models.UUIDField(null=True, help_text="The version that has the copy.")

    class Meta:
        db_table = "minio_release"
        verbose_name = "released MinIO version"
        indexes = [
            models.Index(fields=["path"], name="minio_release_path"),
            models.Index(fields=["id"], condition=Q(label=""), name="minio_release_begun"),
        ]

    def __str__(self) -> str:
        return self.path
