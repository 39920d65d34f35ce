"""Rows of owed work, of finished work, and of what an operator changed about a family.

Here: the tables `job`, `job_done`, `job_family` and, because the journal is work owed, `change`.
Not here: how a row is written (enqueue, the SQL function `owe`) or worked off
(workers.runtime.runner).

Promise: `job` holds unfinished rows only, at most one per (family, key).
"""

from django.core.validators import MinValueValidator
from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Now

from objstore_core.base.names import new_id

READY = "ready"
LEASED = "leased"
PAUSED = "paused"
FAILED = "failed"
STATES = (READY, LEASED, PAUSED, FAILED)

DONE = "done"
CANCELLED = "cancelled"
OUTCOMES = (DONE, FAILED, CANCELLED)


class JobColumns(models.Model):
    """What an unfinished and a finished job have in common."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    family = models.TextField()
    subject = models.TextField(blank=True, help_text="What the work is about; most often an id.")
    key = models.TextField(blank=True, help_text="Owing the same key again joins this row.")
    state = models.TextField(choices=[(state, state) for state in STATES], default=READY)
    priority = models.IntegerField(default=0, help_text="The smallest goes first.")
    cursor = models.JSONField(null=True, blank=True)
    done = models.BigIntegerField(default=0)
    total = models.BigIntegerField(null=True, blank=True)
    attempts = models.IntegerField(default=0)
    run_at = models.DateTimeField(db_default=Now())
    lease_until = models.DateTimeField(null=True, blank=True)
    token = models.BigIntegerField(default=0, help_text="Fencing token of the latest lease.")
    owed_again = models.BooleanField(default=False, help_text="Owed anew while it was running.")
    cancel_requested = models.BooleanField(default=False)
    last_error = models.TextField(blank=True, default="")
    sent_at = models.DateTimeField(null=True, blank=True, help_text="Given to the queue.")
    created = models.DateTimeField(db_default=Now())
    changed = models.DateTimeField(db_default=Now())
    detail = models.JSONField(default=dict, blank=True)

    class Meta:
        abstract = True

    def __str__(self) -> str:
        return f"{self.family} {self.subject}".rstrip()

    @property
    def progress(self) -> str:
        """`done/total`, or `done` while the total is unknown."""
        return str(self.done) if self.total is None else f"{self.done}/{self.total}"


class Job(JobColumns):
    """One piece of owed work that is not finished."""

    rate_per_s = models.FloatField(null=True, blank=True, help_text="Recent progress per second.")

    class Meta:
        db_table = "job"
        constraints = [
            models.UniqueConstraint(fields=["family", "key"], name="job_key"),
            models.CheckConstraint(condition=Q(state__in=STATES), name="job_state"),
            models.CheckConstraint(
                condition=~Q(state=LEASED) | Q(lease_until__isnull=False), name="job_lease"
            ),
        ]
        indexes = [
            models.Index(
                fields=["family", "priority", "run_at"],
                name="job_unsent",
                condition=Q(state=READY, sent_at__isnull=True),
            ),
            models.Index(
                fields=["family", "sent_at"],
                name="job_sent",
                condition=Q(state=READY, sent_at__isnull=False),
            ),
            models.Index(fields=["family"], name="job_leased", condition=Q(state=LEASED)),
        ]

    @property
    def eta_s(self) -> int | None:
        """Seconds until it is done at its recent rate; None if unknown or stopped."""
        if self.total is None or not self.rate_per_s or self.state in (PAUSED, FAILED):
            return None
        return round(max(0, self.total - self.done) / self.rate_per_s)


class JobDone(JobColumns):
    """A finished job; partitioned by day, whole days are dropped after a while."""

    finished = models.DateTimeField(db_default=Now())
    outcome = models.TextField(choices=[(outcome, outcome) for outcome in OUTCOMES])

    class Meta:
        managed = False
        db_table = "job_done"
        verbose_name = "finished job"


class JobFamily(models.Model):
    """What an operator set for one family; absent values mean those of the catalogue."""

    name = models.TextField(primary_key=True)
    paused = models.BooleanField(default=False)
    interval_s = models.PositiveIntegerField(
        null=True, blank=True, validators=[MinValueValidator(1)]
    )
    steps_per_s = models.FloatField(null=True, blank=True, validators=[MinValueValidator(0.001)])
    last_slot = models.DateTimeField(null=True, blank=True, editable=False)
    changed = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "job_family"
        verbose_name_plural = "job families"
        constraints = [
            models.CheckConstraint(
                condition=Q(interval_s__isnull=True) | Q(interval_s__gte=1),
                name="job_family_interval",
            ),
            models.CheckConstraint(
                condition=Q(steps_per_s__isnull=True) | Q(steps_per_s__gt=0),
                name="job_family_throttle",
            ),
        ]

    def __str__(self) -> str:
        return self.name


class Change(models.Model):
    """One committed metadata change, as readers of the journal meet it."""

    id = models.BigIntegerField(primary_key=True)
    at = models.DateTimeField()
    kind = models.TextField()
    bucket_id = models.UUIDField(null=True)
    key = models.TextField(null=True)
    seq = models.BigIntegerField(null=True)
    body = models.JSONField()
    context = models.JSONField(
        null=True, help_text="Operation, principal, request id, source address and origin."
    )

    class Meta:
        managed = False
        db_table = "change"
        ordering = [F("id").desc()]

    def __str__(self) -> str:
        return f"{self.kind} {self.id}"


class FeedCursor(models.Model):
    """The last change that a consumer has acknowledged. Written by `storage_nodes.journal.feed`."""

    ACTIVE = "active"
    RESYNCING = "resyncing"
    EXPIRED = "expired"

    name = models.TextField(primary_key=True)
    state = models.TextField()
    reason = models.TextField(blank=True, default="")
    # Replaced on expiry and resync, so that batches read before cannot be acknowledged.
    generation = models.UUIDField()
    xid = models.BigIntegerField()
    change_id = models.BigIntegerField()
    updated = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "feed_cursor"
        constraints = [
            models.CheckConstraint(
                condition=Q(state__in=("active", "resyncing", "expired")), name="feed_cursor_state"
            )
        ]

    def __str__(self) -> str:
        return self.name


class DatabaseDisk(models.Model):
    """One host's disk for the embedded PostgreSQL (`storage_nodes.cluster.database_disks`)."""

    OK = "ok"
    LOW = "low"
    FULL = "full"

    # The host's boot id and the name, because host names need not be unique.
    id = models.TextField(primary_key=True)
    name = models.TextField()
    is_standby = models.BooleanField()
    size_bytes = models.BigIntegerField()
    free_bytes = models.BigIntegerField()
    state = models.TextField()
    measured = models.DateTimeField()

    class Meta:
        db_table = "database_disk"

    def __str__(self) -> str:
        return self.name


class ClockState(models.Model):
    """The last reading of the clock (`objstore_core.jobs.trusted_clock`). At most one row."""

    id = models.SmallIntegerField(primary_key=True)
    seen = models.DateTimeField(db_default=Now())
    # For each jump in doubt, its size and the remaining wait, in seconds.
    jumps = models.JSONField(default=list)
    # A change of this takes `seen` to the journal, which ignores that column by itself.
    journaled = models.DateTimeField(null=True)

    class Meta:
        db_table = "clock_state"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="clock_state_one_row")]

    def __str__(self) -> str:
        return "Clock state"


class StoreInstance(models.Model):
    """What tells this store from its copies (`objstore_core.jobs.instance`). At most one row."""

    id = models.SmallIntegerField(primary_key=True)
    generation = models.IntegerField(default=0, help_text="How often ownership was taken")
    copy_reason = models.TextField(default="", help_text="Why it changes nothing outside")
    drives = models.JSONField(default=dict, help_text="The fingerprints of each drive's files")
    resumed = models.JSONField(default=list, help_text="The job types resumed in this copy")

    class Meta:
        db_table = "store_instance"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="store_instance_one_row")]

    def __str__(self) -> str:
        return "Store instance"


class OutsidePlace(models.Model):
    """What the owner record of a tier, replica or backup destination last said."""

    class State(models.TextChoices):
        OWNED = "owned"
        FOREIGN = "foreign"
        DAMAGED = "damaged"
        UNRECORDED = "unrecorded"

    HELD = (State.FOREIGN, State.DAMAGED)

    name = models.TextField(primary_key=True)
    generation = models.IntegerField(default=0, help_text="The last takeover that has reached it")
    state = models.TextField(choices=State.choices)
    reason = models.TextField(default="")
    checked = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "outside_place"

    def __str__(self) -> str:
        return self.name


class CopyHold(models.Model):
    """While a row exists, no file is moved or removed, so that the directories can be copied."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    began = models.DateTimeField(db_default=Now())
    renewed = models.DateTimeField(db_default=Now())
    lease_s = models.FloatField(help_text="It ends this long after its last renewal.")
    job_types = models.JSONField(help_text="These count as paused.")

    class Meta:
        db_table = "copy_hold"

    def __str__(self) -> str:
        return str(self.id)
