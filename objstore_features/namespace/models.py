"""A cell's membership, its view of the other cells, and the buckets that it copies.

The names of buckets are `buckets.models.NamespaceEntry`. No table here has a foreign key
constraint on a bucket: a mirror outlives its bucket until the other copy is removed.
"""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed


class Namespace(models.Model):
    """One row, in a cell that has joined."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    secret = sealed(models.BinaryField(editable=False), "namespace:{}")
    # During a rotation: the next secret, and then the former one. It is accepted, but not used.
    other_secret = sealed(models.BinaryField(null=True, editable=False), "namespace-other:{}")
    cell = models.TextField(help_text="This cell's name.")
    directory = models.TextField(help_text="The cell that holds the directory.")
    term = models.BigIntegerField(default=1, help_text="Raised by each promotion.")
    is_single = models.BooleanField(default=True, unique=True, editable=False)

    class Meta:
        db_table = "namespace"

    def __str__(self) -> str:
        return self.cell


class SyncState(models.Model):
    """One row: how far the directory's log goes, or how much of it this cell has applied."""

    is_single = models.BooleanField(primary_key=True, default=True)
    incarnation = models.UUIDField(default=new_id, help_text="New after a rebuild.")
    origin = models.TextField(default="", help_text="The log that `position` belongs to.")
    position = models.BigIntegerField(default=0)
    pruned = models.BigIntegerField(default=0, help_text="The log starts after this position.")
    synced = models.DateTimeField(db_default=Now())
    base = models.JSONField(
        null=True, help_text="Term and position of the copy it was promoted on."
    )
    is_rejoining = models.BooleanField(db_default=False, help_text="It has gone back in time.")
    forked_at = models.BigIntegerField(null=True, help_text="Later positions were issued twice.")
    checked = models.TextField(
        db_default="", help_text="The history that other cells were asked in."
    )
    accepted = models.JSONField(null=True, help_text="Lost histories that it has acted on.")
    lease_report = models.JSONField(null=True, help_text="The last test of the lease service.")
    running_at = models.DateTimeField(null=True, help_text="The last heartbeat of this cell.")
    unconfirmed = models.JSONField(null=True, help_text="Cells that may have taken buckets over.")

    class Meta:
        db_table = "namespace_state"

    def __str__(self) -> str:
        return f"{self.origin} at {self.position}"


class LogEntry(models.Model):
    """A row of the directory that has changed. Positions are in commit order, without gaps."""

    position = models.BigIntegerField(primary_key=True)
    table_name = models.TextField()
    row_key = models.TextField()
    is_insert = models.BooleanField(db_default=False)
    at = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "namespace_log"

    def __str__(self) -> str:
        return f"{self.table_name} {self.row_key}"


class JoinToken(models.Model):
    digest = models.TextField(primary_key=True)
    expires_at = models.DateTimeField()
    cell = models.TextField(default="", help_text="Who has used it, and may repeat that.")
    is_for_member = models.BooleanField(db_default=False, help_text="That cell lacks the secret.")

    class Meta:
        db_table = "namespace_token"

    def __str__(self) -> str:
        return self.cell or "unused"


class Cell(models.Model):
    """A whole deployment. Only the directory changes these rows."""

    AUTOMATIC = "auto"

    name = models.TextField(primary_key=True)
    region = models.TextField()
    addresses = models.JSONField(help_text="HOST:PORT of its cell ports.")
    accepts_buckets = models.BooleanField(default=True)
    default_standby = models.TextField(
        blank=True, default="", help_text="For its new buckets: a cell, auto, or empty for none."
    )
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "namespace_cell"

    def __str__(self) -> str:
        return self.name


class CellStatus(models.Model):
    """What a cell last reported to the directory."""

    name = models.TextField(primary_key=True)
    seen = models.DateTimeField()
    report = models.JSONField()

    class Meta:
        db_table = "namespace_cell_status"

    def __str__(self) -> str:
        return self.name


class Holding(models.Model):
    """This cell's copy of a bucket that has moved, or has a copy elsewhere."""

    bucket_id = models.UUIDField(primary_key=True)
    epoch = models.BigIntegerField(default=0, help_text="Of the home that it is, or follows.")
    incarnation = models.UUIDField(default=new_id, help_text="New if the copy is made again.")
    home = models.TextField(default="", help_text="The cell that it follows, or last followed.")
    home_standby = models.TextField(default="", help_text="The standby that this home has.")
    ticket = models.UUIDField(null=True, help_text="The only run of a mirror that may write.")
    dormant = models.JSONField(default=dict, help_text="Settings that only a home may act on.")
    went_back = models.BooleanField(db_default=False, help_text="It may lack what it was sent.")
    lacks = models.TextField(db_default="", help_text="Why it would not behave like its home.")
    leased = models.TextField(db_default="", help_text="The lease service that its home obeys.")
    sent_settings = models.JSONField(null=True, help_text="Digests of what its standby has.")
    home_settings = models.JSONField(null=True, help_text="When its home's settings last changed.")
    replication_deletes = models.JSONField(null=True, help_text="That its home had not sent yet.")
    deleted_copies = models.JSONField(null=True, help_text="The ids that plain servers gave those.")
    replication_links = models.JSONField(null=True, help_text="Their ids at its home.")
    replication_paused = models.JSONField(
        null=True, help_text="By destination, since when it missed new versions."
    )
    unlisted_since = models.DateTimeField(null=True, help_text="The directory lacks the bucket.")
    lacks_drives_since = models.DateTimeField(null=True, help_text="Too many drives have failed.")

    class Meta:
        db_table = "namespace_holding"

    def __str__(self) -> str:
        return str(self.bucket_id)


class Mirror(models.Model):
    """What this cell owes another for one bucket."""

    class Purpose(models.TextChoices):
        STANDBY = "standby"
        MOVE = "move"
        # After a failover, the former home sends the changes that its standby never got.
        MERGE = "merge"
        # After a move, the new home records its changes until the former one has compared.
        WATCH = "watch"
        # The other cell's copy is to be removed.
        DROP = "drop"

    class State(models.TextChoices):
        COPYING = "copying"
        FOLLOWING = "following"
        SWITCHING = "switching"
        VERIFYING = "verifying"
        REMOVING = "removing"

    class Handovers(models.TextChoices):
        # Until the comparison that follows an upgrade has ended.
        OUTDATED = "outdated"
        CURRENT = "current"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    bucket_id = models.UUIDField()
    bucket_name = models.TextField()
    cell = models.TextField()
    purpose = models.TextField(choices=Purpose.choices)
    state = models.TextField(choices=State.choices, default=State.COPYING)
    keeps_copy = models.BooleanField(
        default=False, help_text="A move to the standby, after which this cell is the standby."
    )
    has_gaps = models.BooleanField(default=False, help_text="Some changes were not recorded.")
    scan = models.JSONField(null=True, help_text="Where a comparison goes on; null if none is due.")
    scanned = models.DateTimeField(null=True)
    peer_incarnation = models.TextField(default="", help_text="Of the other cell's database.")
    sent = models.BigIntegerField(default=0, help_text="Versions and uploads.")
    last_error = models.TextField(blank=True, default="")
    went_back = models.BooleanField(db_default=False, help_text="The other copy may be newer.")
    behind_since = models.DateTimeField(null=True, help_text="Until a comparison has finished.")
    fenced_until = models.DateTimeField(null=True, help_text="When a move accepts writes again.")
    access_sent = models.DateTimeField(null=True, help_text="When access times were last sent.")
    uses = models.JSONField(null=True, help_text="The versions' KMS keys and segment containers.")
    ignores_ties = models.BooleanField(db_default=False)
    handovers = models.TextField(
        choices=Handovers.choices,
        blank=True,
        db_default="",
        help_text="Empty while the other copy does not get the versions' replication state.",
    )
    leased = models.TextField(db_default="", help_text="The lease service of its other copy.")
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "namespace_mirror"
        constraints = [
            models.UniqueConstraint(fields=["bucket_id", "cell"], name="namespace_mirror_once")
        ]

    def __str__(self) -> str:
        return f"{self.bucket_name} to {self.cell}"


class PendingItem(models.Model):
    """A version, an upload or the settings, which the other cell may have in another state."""

    VERSION, UPLOAD, SETTINGS = "version", "upload", "settings"

    mirror = models.ForeignKey(Mirror, models.CASCADE, db_index=False, db_constraint=False)
    item_id = models.UUIDField()
    kind = models.TextField()
    key = models.TextField(db_collation="C")
    size = models.BigIntegerField(db_default=0)
    changes = models.BigIntegerField(db_default=1, help_text="Raised when it changes again.")
    since = models.DateTimeField(db_default=Now())
    retry_at = models.DateTimeField(null=True)
    last_error = models.TextField(db_default="")

    class Meta:
        db_table = "namespace_pending"
        constraints = [
            models.UniqueConstraint(fields=["mirror", "item_id"], name="namespace_pending_once")
        ]
        indexes = [
            models.Index(fields=["mirror", "id"], name="namespace_pending_order"),
            models.Index(fields=["mirror", "key"], name="namespace_pending_key"),
            models.Index(fields=["mirror", "since"], name="namespace_pending_since"),
            models.Index(
                fields=["mirror"], condition=~Q(last_error=""), name="namespace_pending_failed"
            ),
        ]

    def __str__(self) -> str:
        return self.key


class Tombstone(models.Model):
    """A version that was deleted from a bucket with other copies, or such a bucket itself."""

    id = models.UUIDField(primary_key=True, help_text="A digest of bucket, key and version id.")
    bucket_id = models.UUIDField()
    is_expiry = models.BooleanField(db_default=False, help_text="A job of this cell deleted it.")
    lock_until = models.DateTimeField(null=True)
    hold_changed_at = models.DateTimeField(null=True)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "namespace_tombstone"
        indexes = [
            models.Index(fields=["bucket_id", "id"], name="namespace_tombstone_bucket"),
            models.Index(fields=["created"], name="namespace_tombstone_created"),
        ]

    def __str__(self) -> str:
        return self.id.hex


class Notice(models.Model):
    """Something that happened without an operator. Status shows it until it is dismissed."""

    class Kind(models.TextChoices):
        CONFLICT = "conflict"
        FAILOVER = "failover"
        # These last as long as their cause.
        LOST = "lost"
        TAKING_BACK = "taking_back"
        SECRET = "secret"

    id = models.UUIDField(primary_key=True, help_text="A digest, so that a repeat adds nothing.")
    kind = models.TextField(choices=Kind.choices)
    subject = models.TextField(help_text="A bucket or a cell.")
    text = models.TextField()
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "namespace_notice"
        indexes = [models.Index(fields=["kind", "subject"], name="namespace_notice_subject")]

    def __str__(self) -> str:
        return f"{self.kind} {self.subject}"


class AutoFailover(models.Model):
    """One row while automatic failover is on. Only the directory changes it."""

    id = models.UUIDField(primary_key=True, default=new_id, help_text="Names the lease service.")
    secret = sealed(models.BinaryField(editable=False), "namespace-leases:{}")
    members = models.JSONField(help_text="The HOST:PORT of each of the three sites, by name.")
    max_lag_s = models.IntegerField(help_text="A standby that is further behind is not promoted.")
    is_armed = models.BooleanField(default=False, help_text="Every site has been seen to work.")

    class Meta:
        db_table = "namespace_failover"
        verbose_name = verbose_name_plural = "automatic failover"

    def __str__(self) -> str:
        return str(self.id)


class Lease(models.Model):
    """What this cell and another one may assume of each other under automatic failover."""

    # In place of a peer: this cell's right to act as the directory.
    DIRECTORY = ""

    peer = models.TextField(primary_key=True)
    valid_until = models.DateTimeField(null=True, help_text="The peer takes nothing over before.")
    promised_until = models.DateTimeField(null=True, help_text="Nor does this cell from the peer.")
    asked_at = models.DateTimeField(null=True, help_text="When the peer last asked for a promise.")
    fenced_at = models.DateTimeField(null=True, help_text="Since then it refuses the peer a lease.")
    safe_at = models.DateTimeField(null=True, help_text="When the fenced peer has stopped writing.")

    class Meta:
        db_table = "namespace_lease"

    def __str__(self) -> str:
        return self.peer or "the directory"
