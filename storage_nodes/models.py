"""Zones, nodes and drives as rows.

Here: what an operator declares (zone, weight, draining) and what health observes (states, space).
Not here: segments and shards (`segment_models`, read and written by SQL only).
"""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q

from storage_nodes.history_models import DatabaseHistory, DivergedRow, DriveCoverage, MetadataCheck
from storage_nodes.segment_models import (
    KeptShard,
    RetiredLayout,
    Segment,
    SegmentCheck,
    SegmentShard,
)

__all__ = [
    "MOST_WEIGHT",
    "ClusterSetting",
    "Compression",
    "DatabaseHistory",
    "DefaultPolicy",
    "DivergedRow",
    "Drive",
    "DriveCoverage",
    "GroupReservation",
    "KeptShard",
    "MetadataCheck",
    "Node",
    "RetiredLayout",
    "Segment",
    "SegmentCheck",
    "SegmentShard",
    "Zone",
]

MOST_WEIGHT = 1_000_000


class Zone(models.Model):
    """A failure domain of nodes: a rack, a room, a site."""

    id = models.AutoField(primary_key=True)
    name = models.TextField(unique=True)

    class Meta:
        db_table = "zone"
        constraints = [models.CheckConstraint(name="zone_name", condition=~Q(name=""))]

    def __str__(self) -> str:
        return self.name


class Node(models.Model):
    """The daemon that owns the drives of one host."""

    class State(models.TextChoices):
        UP = "up"
        DOWN = "down"

    id = models.UUIDField(primary_key=True)
    name = models.TextField(unique=True)
    zone = models.ForeignKey(Zone, on_delete=models.PROTECT)
    address = models.TextField(help_text="HTTP address for other hosts")
    socket = models.TextField(
        null=True, blank=True, help_text="Unix socket for clients on the same host"
    )
    host = models.TextField(db_default="", help_text="Host identifier reported by the node")
    journal_version = models.SmallIntegerField(db_default=1, editable=False)
    features = models.JSONField(null=True, editable=False)
    key_fingerprint = models.TextField(db_default="", editable=False)
    state = models.TextField(choices=State.choices, db_default="up")
    last_seen = models.DateTimeField(null=True)
    restarting_until = models.DateTimeField(
        null=True, editable=False, help_text="It counts as down until then, or until it starts"
    )

    class Meta:
        db_table = "node"
        constraints = [
            models.CheckConstraint(name="node_name", condition=~Q(name="")),
            models.CheckConstraint(name="node_state", condition=Q(state__in=["up", "down"])),
        ]

    def __str__(self) -> str:
        return self.name


class Drive(models.Model):
    """A mounted directory with an identity.

    Rows are never deleted: `drives int[]` of segments names them. A replaced drive is a new row.
    """

    class State(models.TextChoices):
        ACTIVE = "active"
        DRAINING = "draining"
        GONE = "gone"
        FENCED = "fenced"
        REMOVED = "removed"

    id = models.AutoField(primary_key=True)
    uuid = models.UUIDField(unique=True, help_text="The identity written on the drive")
    node = models.ForeignKey(Node, on_delete=models.PROTECT)
    path = models.TextField()
    weight = models.FloatField(db_default=1.0)
    group = models.TextField(
        db_column="group_name",
        db_default="default",
        help_text="Holds the data of storage policies that end in @GROUP",
    )
    state = models.TextField(choices=State.choices, db_default="active")
    draining = models.BooleanField(
        db_default=False, help_text="Being drained; stays set while the drive is gone or fenced"
    )
    drained_at = models.DateTimeField(null=True, blank=True)
    reason = models.TextField(db_default="", blank=True, help_text="Why it is gone or fenced")
    size_bytes = models.BigIntegerField(db_default=0)
    free_bytes = models.BigIntegerField(db_default=0)
    trash_bytes = models.BigIntegerField(db_default=0)
    last_mark = models.JSONField(null=True, editable=False)
    purged_until = models.DateTimeField(null=True, editable=False)
    device = models.BigIntegerField(
        null=True, help_text="st_dev; drives with the same value share a file system"
    )
    disks = ArrayField(
        models.TextField(),
        null=True,
        blank=True,
        help_text="Its host's names of the physical disks below it; empty if unknown",
    )
    gone_since = models.DateTimeField(null=True, blank=True)
    last_seen = models.DateTimeField(null=True)

    class Meta:
        db_table = "drive"
        constraints = [
            models.CheckConstraint(
                name="drive_state",
                condition=Q(state__in=["active", "draining", "gone", "fenced", "removed"]),
            ),
            models.CheckConstraint(name="drive_weight", condition=Q(weight__gte=0)),
        ]

    def __str__(self) -> str:
        return f"{self.node_id}:{self.path}"


class DefaultPolicy(models.Model):
    """The storage policy of new buckets. At most one row."""

    class Source(models.TextChoices):
        AUTOMATIC = "automatic"
        OPERATOR = "operator"
        SETTING = "setting"

    id = models.SmallIntegerField(primary_key=True, default=1, editable=False)
    policy = models.TextField()
    source = models.TextField(choices=Source.choices, db_default="automatic")
    first_policy = models.TextField(
        db_default="", blank=True, help_text="The policy before it first changed; empty until then"
    )
    topology = ArrayField(
        models.TextField(),
        db_default=[],
        help_text="The drive, node and zone of each drive that an automatic choice was made for",
    )

    class Meta:
        db_table = "default_policy"
        verbose_name_plural = "default policy"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="default_policy_one_row")]

    def __str__(self) -> str:
        return self.policy


class Compression(models.Model):
    """Whether segments are compressed at rest. At most one row; without it they are not."""

    id = models.SmallIntegerField(primary_key=True, default=1, editable=False)
    enabled = models.BooleanField()

    class Meta:
        db_table = "compression"
        verbose_name_plural = "compression"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="compression_one_row")]

    def __str__(self) -> str:
        return "on" if self.enabled else "off"


class ClusterSetting(models.Model):
    """A setting that every host of a cluster takes on when it starts."""

    key = models.TextField(primary_key=True)
    value = models.TextField(blank=True)
    host = models.TextField(
        db_default="", blank=True, help_text="The host that was started with it, if any"
    )
    is_flag = models.BooleanField(
        db_default=False, help_text="It stays when that host starts without it"
    )

    class Meta:
        db_table = "cluster_setting"

    def __str__(self) -> str:
        return self.key


class GroupReservation(models.Model):
    """A drive group that holds the data of only one tenant."""

    group = models.TextField(primary_key=True, db_column="group_name")
    # Without a constraint, because hosts of an earlier release delete tenants too.
    tenant = models.ForeignKey(
        "tenants.Tenant", on_delete=models.CASCADE, db_constraint=False, related_name="+"
    )

    class Meta:
        db_table = "group_reservation"

    def __str__(self) -> str:
        return self.group
