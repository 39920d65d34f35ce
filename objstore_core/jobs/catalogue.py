"""Every family of background work, declared once.

From this table derive the Celery tasks, queues, routes and time limits, the beat schedule, the
dispatcher's windows, the admin's filters and the operator's commands. What an operator changes at
run time (pause, interval, throttle) is a row of `job_family` and overrides what stands here.
"""

from __future__ import annotations

from dataclasses import dataclass

from objstore_core.base import backoff
from objstore_core.base.config import config

FAMILIES: dict[str, Family] = {}

# No job is put off for longer: it is the longest back-off, and more than any handler asks for. What
# is put off further was so by a clock that has been put back since; the dispatcher pulls it back.
LONGEST_WAIT_S = 300.0


@dataclass(frozen=True, kw_only=True)
class Family:
    """One kind of background work."""

    name: str
    does: str
    # A queue per family: one family's backlog never stands in another's way.
    queue: str = ""
    # What `subject` names, for people.
    subject: str = ""
    # After so many failed attempts the row stays, state `failed`, until owed or retried.
    attempts: int = 20
    # Seconds before the second attempt; doubled for each further one up to `backoff_max_s`.
    backoff_s: float = 2.0
    backoff_max_s: float = LONGEST_WAIT_S
    # How long a silent worker keeps its claim; renewed from the background at a third of it.
    lease_s: float = 30.0
    # A job is queued at this interval when set. Rows keyed (family, slot): two beats are harmless.
    every_s: int | None = None
    # Steps per second of one worker; None is as fast as it can.
    steps_per_s: float | None = None
    # How many published and not yet begun jobs may lie in the queue.
    window: int = 256
    # A long pass frees its worker this often, and stays away longer while encode or repair wait.
    slice_s: float | None = None
    # It may wait for a tier, remote, event target or KMS. Such jobs run on threads of a separate
    # worker, so they never take a process from repair.
    external: bool = False
    # It moves or removes stored data, so it waits during `objstore backup hold`.
    disturbs_copies: bool = False

    def __post_init__(self) -> None:
        assert self.name.isidentifier(), self.name
        assert self.name not in FAMILIES, self.name
        assert self.backoff_max_s <= LONGEST_WAIT_S, self.name
        if not self.queue:
            object.__setattr__(self, "queue", self.name)
        FAMILIES[self.name] = self

    @property
    def task(self) -> str:
        """The name of the Celery task."""
        return f"objstore.{self.name}"

    def backoff(self, attempts: int) -> float:
        """Seconds to wait after the attempt number `attempts` failed."""
        return backoff.delay_s(attempts, self.backoff_s, self.backoff_max_s)


SEAL = Family(
    name="seal",
    does="Seals pack segments whose owner's lease expired.",
    every_s=5,
)
ENCODE = Family(
    name="encode",
    does="Erasure-codes replicated segments and merges small ones.",
    subject="segment",
    lease_s=60.0,
    disturbs_copies=True,
)
REPAIR = Family(
    name="repair",
    does="Rebuilds missing or corrupt shards, least redundant segments first.",
    subject="segment",
    lease_s=60.0,
)
COLLECT = Family(
    name="collect",
    does="Moves unreferenced data to the trash and deletes it after a grace period.",
    every_s=30,
    lease_s=60.0,
    disturbs_copies=True,
)
COMPACT = Family(
    name="compact",
    does="Compacts mostly unused segments to reclaim space.",
    every_s=60,
    lease_s=60.0,
    disturbs_copies=True,
)
COMPRESS = Family(
    name="compress",
    does="Compresses stored segments, if compression is on.",
    every_s=60,
    lease_s=60.0,
    slice_s=3.0,
    disturbs_copies=True,
)
ERASE = Family(
    name="erase",
    does="Rewrites segments that hold deleted bytes, so that those are erased in time.",
    every_s=3600,
    lease_s=60.0,
    disturbs_copies=True,
)
LIFECYCLE = Family(
    name="lifecycle",
    does="Applies lifecycle rules: expires objects and uploads, and queues transitions.",
    every_s=max(1, round(config().lifecycle.day_s / 24)),
    disturbs_copies=True,
)
DELETE_AT = Family(
    name="delete_at",
    does="Deletes objects whose Swift X-Delete-At has passed.",
    every_s=60,
    disturbs_copies=True,
)
SCRUB = Family(
    name="scrub",
    does="Verifies every shard on its node, and repairs damage.",
    subject="drive, version, or nothing",
    every_s=3600,
    slice_s=3.0,
)
SCRUB_METADATA = Family(
    name="scrub_metadata",
    does="Compares the database with the journal when due, and repairs indexes and journal files.",
    every_s=60,
    external=True,  # on a large store it runs for hours, and must not keep a process from repair
)
ANTI_ENTROPY = Family(
    name="anti_entropy",
    does="Compares each drive's files with the database, and repairs missing shards.",
    every_s=config().jobs.anti_entropy_interval_s,
    slice_s=3.0,
)
CHECK_RECENT = Family(
    name="check_recent",
    does="Checks that the shards of recent writes exist, and repairs missing ones.",
    every_s=120,
    slice_s=3.0,
)
REBALANCE = Family(
    name="rebalance",
    does="Moves shards to restore their spread and to even out drives.",
    every_s=3600,
    slice_s=3.0,
    disturbs_copies=True,
)
DRAIN = Family(
    name="drain",
    does="Moves all shards and journal files off a drive.",
    subject="drive",
    slice_s=3.0,
    window=1,
    disturbs_copies=True,
)
RECLAIM = Family(
    name="reclaim",
    does="Frees the space of deleted and replaced data, on request or when writes find no room.",
    subject="shortage, or nothing",
    slice_s=3.0,
    disturbs_copies=True,
)
SURVEY = Family(
    name="survey",
    does="Measures redundancy, space and scrub coverage for metrics.",
    every_s=300,
)
TRANSITION = Family(
    name="transition",
    does="Moves versions to the storage class that they are queued for.",
    subject="route, or nothing",
    every_s=min(15, LIFECYCLE.every_s or 1),
    attempts=5,
    slice_s=3.0,
    external=True,
    disturbs_copies=True,
)
RESTORE = Family(
    name="restore",
    does="Fetches archived versions on request, and drops restored copies that have expired.",
    subject="tier, or nothing",
    every_s=min(300, LIFECYCLE.every_s or 1),
    attempts=5,
    slice_s=3.0,
    external=True,
    disturbs_copies=True,
)
REENCODE = Family(
    name="reencode",
    does="Rewrites a bucket's versions under their present storage policies.",
    subject="bucket",
    slice_s=3.0,
    disturbs_copies=True,
)
CONVERT = Family(
    name="convert",
    does="Copies the objects on MinIO's volume to the drives, and deletes MinIO's files.",
    external=True,
    disturbs_copies=True,
)
ACCESS_SCAN = Family(
    name="access_scan",
    does="Queues INTELLIGENT_TIERING versions that have gone unread for a colder level.",
    every_s=max(1, round(config().lifecycle.day_s)),
    slice_s=3.0,
)
PROMOTE = Family(
    name="promote",
    does="Queues INTELLIGENT_TIERING versions that were read for the frequent level.",
    every_s=min(60, LIFECYCLE.every_s or 1),
    slice_s=3.0,
)
DEFAULT_POLICY = Family(
    name="default_policy",
    does="Fits the default storage policy to the drives, and moves the buckets that follow it.",
    every_s=300,
    slice_s=3.0,
    disturbs_copies=True,
)
REWRAP = Family(
    name="rewrap",
    does="Wraps the data keys of encrypted objects with the newest version of a KMS key.",
    subject="KMS key",
    slice_s=3.0,
    external=True,
)
COLLECT_REMOTE = Family(
    name="collect_remote",
    does="Deletes copies on remote tiers that no version needs.",
    subject="tier, or nothing",
    every_s=60,
    attempts=5,
    external=True,
    disturbs_copies=True,
)
SCRUB_REMOTE = Family(
    name="scrub_remote",
    does="Verifies the copies on remote tiers, and has damaged ones written again.",
    subject="tier, or nothing",
    every_s=min(3600, LIFECYCLE.every_s or 1),
    attempts=5,
    slice_s=3.0,
    external=True,
)
SWEEP_UPLOADS = Family(
    name="sweep_uploads",
    does="Aborts stale multipart uploads.",
    every_s=600,
    disturbs_copies=True,
)
SWEEP_SESSIONS = Family(
    name="sweep_sessions",
    does="Deletes temporary credentials that have expired.",
    every_s=600,
)
EVENTS = Family(
    name="events",
    does="Queues bucket notifications for new changes.",
    every_s=1,
)
DELIVER = Family(
    name="deliver",
    does="Sends queued notifications to a target.",
    subject="event target",
    external=True,
)
AUDIT = Family(
    name="audit",
    does="Chains the records of a bucket's audit trail, and delivers them.",
    subject="trail",
    # A full backlog gets no new record that would revive a failed job.
    attempts=30_000,
    backoff_max_s=60.0,
    slice_s=10.0,
    external=True,
)
CDN = Family(
    name="cdn",
    does="Queues CDN purges for new changes.",
    every_s=1,
)
CDN_PURGE = Family(
    name="cdn_purge",
    does="Sends queued purges to a CDN.",
    subject="CDN and number of its URL",
    slice_s=10.0,
    external=True,
)
REPLICATION = Family(
    name="replication",
    does="Starts the jobs that send and resync replication backlogs.",
    every_s=1,
)
REPLICATE = Family(
    name="replicate",
    does="Sends a link's backlog to its destination.",
    subject="link",
    backoff_max_s=20.0,
    external=True,
)
REPLICATION_RESYNC = Family(
    name="replication_resync",
    does="Updates a bucket's backlog after a rule edit, an upgrade or a rebuild.",
    subject="bucket",
)
REPLICATION_VERIFY = Family(
    name="replication_verify",
    does="Compares a bucket with a replication destination.",
    subject="link and mode",
    external=True,
)
REPLICATION_CATCH_UP = Family(
    name="replication_catch_up",
    does="Asks a replication destination whether it has gone back, and queues what it lacks.",
    subject="link",
    external=True,
)
IMPORT = Family(
    name="imports",
    does="Imports buckets from another store.",
    subject="import",
    external=True,
)
IMPORT_PASSES = Family(
    name="import_passes",
    does="Makes the dry run of an import, or follows its source until the cut-over.",
    subject="import",
    external=True,
)
MIRROR = Family(
    name="mirror",
    does="Moves a bucket to another cell, or brings its standby up to date.",
    subject="mirror",
    # A move that is killed during its switch keeps the bucket closed for this long.
    lease_s=10.0,
    backoff_max_s=20.0,
    slice_s=10.0,
    external=True,
)
USAGE = Family(
    name="usage",
    does="Aggregates usage deltas into bucket totals.",
    every_s=5,
)
DAILY_TRAFFIC = Family(
    name="daily_traffic",
    does="Copies the counts of requests by day to the journal, and deletes expired ones.",
    every_s=3600,
)
INDEXES = Family(
    name="indexes",
    does="Builds missing database indexes without blocking writes.",
    every_s=3600,
)
SHRINK_TABLES = Family(
    name="shrink_tables",
    does="Shrinks the database's tables and indexes after mass deletes.",
    every_s=300,
    external=True,  # on a large store it runs for hours
)
SHRINK_WAL = Family(
    name="shrink_wal",
    does="Releases the embedded database's spare WAL files once the store is idle.",
    every_s=30,
    external=True,  # it waits for checkpoints and standbys
)
BATCH = Family(
    name="batch",
    does="Deletes, copies, moves or restores the objects below a prefix for a user.",
    subject="bucket and request",
    external=True,
)
INVENTORY = Family(
    name="inventory",
    does="Queues the inventory reports that are due, or writes one.",
    subject="report, or nothing",
    every_s=900,
    slice_s=10.0,
    external=True,
)
IDENTITY_SYNC = Family(
    name="identity_sync",
    does="Applies changed directory groups, and revokes the credentials of people who have left.",
    every_s=300,
    external=True,
)
BACKUP = Family(
    name="backup",
    does="Backs up the database when due, expires old backups and replaces lost copies.",
    every_s=60,
    external=True,
)
BACKUP_WAL = Family(
    name="backup_wal",
    does="Archives the database's new WAL.",
    every_s=60,
    backoff_max_s=60.0,
    external=True,
)
OWNERSHIP = Family(
    name="ownership",
    does="Checks and renews the owner records of tiers, replicas and the backup destination.",
    subject="system, or nothing",
    every_s=15,
    external=True,
)
PARTITIONS = Family(
    name="partitions",
    does="Creates upcoming daily partitions and drops expired ones.",
    every_s=3600,
)
RESCHEDULE = Family(
    name="reschedule",
    does="Brings retries and other waits forward after the clock was set back.",
)
JOURNAL = Family(
    name="journal",
    does="Copies every metadata change to drives, and takes snapshots.",
    subject="snapshot, tend, examine:DRIVE, or nothing",
    every_s=2,
    # Whatever went wrong: what is committed meanwhile is in no file.
    backoff_max_s=2.0,
    # A round that died holds up the next for so long.
    lease_s=10.0,
)
