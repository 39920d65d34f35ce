"""Every kind of problem that status knows. The codes are an interface."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Kind:
    """`command` applies if the advice names none. `link` is a label and a path in the console."""

    meaning: str
    command: str
    link: tuple[str, str] = ("See the cluster", "/ui/cluster/")
    # While a problem with one of these codes lasts, this one gets no message of its own.
    causes: tuple[str, ...] = ()
    # While a problem with one of these codes is present, the absence of this one means nothing.
    hidden_by: tuple[str, ...] = ()
    # Whether it can be a standing choice, which an operator may acknowledge.
    is_choice: bool = False
    # Whether it remains the same problem when its subject changes, which ends an acknowledgement.
    ignores_subject: bool = False
    # Whether other hosts cannot see it.
    is_local: bool = False


_DATABASE = ("database-down", "no-primary", "database-damaged")
_HARDWARE = ("drive-down", "node-down", "member-fault", "no-drives", *_DATABASE)
_DRIVES_AWAY = ("drive-down", "node-down")
_SPACE = ("disk-low", "store-full", "database-disk-full")
_ANY = (*_HARDWARE, *_SPACE)
_OUTSIDE = ("backup-failed", "replication-stalled", "cdn-purges", "events-undelivered")
_HOSTS = ("See the hosts", "/ui/cluster/#hosts")
_BACKUPS = ("See why", "/ui/cluster/#backups")
_JOURNAL = ("See its job", "/ui/jobs/?type=journal")
_JOBS = ("See the jobs", "/ui/jobs/")
_MINIO = ("See MinIO's volume", "/ui/cluster/minio/")
_ROOM = ("Reclaim space or add drives", "/ui/cluster/")

# fmt: off
KINDS = {
    "stopped": Kind("No store runs in this home.", "run", is_local=True),
    "start-refused": Kind("A start failed.", "doctor", is_local=True),
    "start-waiting": Kind("A start waits for other hosts, or has taken three minutes.", "status", is_local=True),
    "process-crashing": Kind("A process has died three times within five minutes.", "doctor", causes=_DATABASE, is_local=True),
    "process-down": Kind("A process of this host is not running.", "doctor", causes=("process-crashing", *_DATABASE), is_local=True),
    "not-monitored": Kind("This host's checks fail or do not finish.", "doctor", causes=("process-crashing", *_DATABASE), is_local=True),
    "gateway-not-ready": Kind("The S3 gateway fails its readiness check.", "doctor", causes=("no-drives", "store-full", "collection-held", *_DATABASE), hidden_by=("process-down",)),
    "gateway-unchecked": Kind("This home has no gateway to check. It is not announced.", "doctor", is_choice=True),
    "redis-down": Kind("Redis does not answer.", "doctor", causes=_DATABASE),
    "certificate": Kind("The HTTPS certificate expires within 14 days, or is unreadable.", "doctor"),
    "database-down": Kind("PostgreSQL cannot be used.", "doctor"),
    "database-unprepared": Kind("The database is not migrated.", "prepare_store"),
    "database-damaged": Kind("A cluster's database is damaged, or a standby cannot be checked.", "cluster members", _HOSTS),
    "database-disk-low": Kind("The database's disk is nearly full.", "cluster space", causes=_SPACE, hidden_by=("database-disk-full",)),
    "database-disk-full": Kind("The database's disk is full.", "cluster space", causes=("store-full",)),
    "writes-blocked": Kind("No standby confirms commits.", "cluster members", _HOSTS),
    "recovery": Kind("A recovery needs an operator.", "doctor", is_local=True),
    "collection-held": Kind("The database is damaged, or may be older than the drives.", "reconcile"),
    "hold-fills-disk": Kind("A drive is nearly full while files are held for a copy.", "cluster status"),
    "drives-unverified": Kind("Drives or a member that are away may have newer data.", "drive list", causes=_HARDWARE),
    "conflict": Kind("A merge has closed a bucket or a tenant.", "reconcile", ("See the buckets", "/ui/buckets/")),
    "keys": Kind("The keys are damaged, or have no second copy.", "keys status", hidden_by=("keys-unchecked",), is_choice=True, is_local=True),
    "keys-on-removed-host": Kind("The keys have not been rotated since a host was removed.", "keys status", hidden_by=("keys-unchecked",), is_choice=True),
    "keys-unchecked": Kind("A cluster's keys could not be checked.", "keys status", causes=_HARDWARE),
    "copy": Kind("This store is a copy, and work outside it waits.", "doctor", _JOBS, is_choice=True),
    "clock": Kind("The clock has jumped, and expiry waits.", "doctor", _JOBS),
    "no-primary": Kind("The cluster has no primary, or is paused for a recovery.", "cluster members", _HOSTS),
    "member-fault": Kind("A member is down, behind or failing a probe.", "cluster members", _HOSTS, causes=("node-down", *_DATABASE)),
    "member-settings": Kind("A host cannot become a member, or awaits a restart.", "cluster members", _HOSTS, is_choice=True),
    "agent-down": Kind("This host's agent is not running.", "cluster members", _HOSTS, causes=("process-crashing",), is_local=True),
    "other-store": Kind("A member's address answers as a different store.", "cluster members", _HOSTS),
    "failover-paused": Kind("Patroni is paused.", "cluster patronictl resume", _HOSTS),
    "no-failover": Kind("A cluster of three or more hosts has high availability off.", "cluster enable-ha", _HOSTS, is_choice=True),
    "host-loss": Kind("The drives would not serve every request without one host.", "cluster status", _HOSTS, causes=_ANY, is_choice=True),
    "node-down": Kind("A node does not answer.", "doctor"),
    "nodes-unobserved": Kind("No dispatcher has recorded the nodes lately.", "doctor", causes=_ANY),
    "no-drives": Kind("No drive is in service.", "drive list"),
    "drive-down": Kind("A drive is missing, hangs or takes no writes.", "drive list", ("Restore or remove it", "/ui/cluster/#drive-{}"), hidden_by=("node-down",)),
    "drive-drained": Kind("A drive is empty and can be removed.", "drive list", ("Remove it", "/ui/cluster/#drive-{}")),
    "drive-full": Kind("A drive or a group of drives has no space or inodes left.", "cluster space", _ROOM, causes=_SPACE, hidden_by=("store-full", "no-drives"), is_choice=True),
    "disk-low": Kind("Less than a tenth of a drive's disk is free.", "cluster space", _ROOM, causes=("store-full",), hidden_by=("no-drives",), is_choice=True),
    "disks-filling": Kind("At the past week's rate, the disks are full within 30 days.", "cluster space", _ROOM, causes=_SPACE),
    "store-full": Kind("Writes are refused for lack of space.", "cluster space", _ROOM),
    "shared-disks": Kind("Several drives are on one physical disk.", "drive list", ("Add drives on other disks", "/ui/cluster/"), hidden_by=_DRIVES_AWAY, is_choice=True, ignores_subject=True),
    "no-redundancy": Kind("Some data has only one copy.", "doctor", ("Add drives or change the policy", "/ui/cluster/"), causes=("segments-degraded", *_ANY), hidden_by=_DRIVES_AWAY, is_choice=True, ignores_subject=True),
    "segments-degraded": Kind("Shards are missing or damaged, and repairs are queued.", "jobs list --family repair", ("Follow the repairs", "/ui/jobs/?type=repair"), causes=_HARDWARE),
    "segments-inconsistent": Kind("The shards of a segment disagree.", "cluster verify", ("See which", "/admin/storage_nodes/segmentcheck/?inconsistent__exact=1")),
    "data-unreadable": Kind("Too few shards of a segment can be read now.", "cluster verify", causes=("no-drives",)),
    "data-lost": Kind("Objects are lost.", "cluster verify", ("See which", "/ui/cluster/what-if/")),
    "scrub-overdue": Kind("Segments were not scrubbed in time.", "jobs run scrub", ("Run it now", "/ui/jobs/schedule/#type-scrub"), causes=_HARDWARE),
    "journal-behind": Kind("The journal is minutes behind the database.", "cluster status", _JOURNAL, causes=(*_DATABASE, "no-drives", "redis-down")),
    "journal-unreadable": Kind("The journal could not rebuild the database.", "jobs list --family journal", _JOURNAL, causes=("no-drives",)),
    "journal-exposed": Kind("Part of the journal is on one node only.", "jobs list --family journal", _JOURNAL, causes=_ANY),
    "backup-failed": Kind("Database backups fail or are late.", "backup create", _BACKUPS, causes=(*_DATABASE, "no-drives", "store-full")),
    "backup-unavailable": Kind("The server allows no backups, or no archiving of WAL.", "backup list", _BACKUPS, is_choice=True),
    "backup-degraded": Kind("Backup files lack their second copy.", "drive list", _BACKUPS, causes=_ANY, is_choice=True),
    "replication-stalled": Kind("A destination fails, gets nothing, or is 15 minutes behind.", "replication status", ("See the errors", "/admin/replication/link/")),
    "tier-damaged": Kind("A remote tier has damaged or missing data.", "tier problems", ("See which", "/api/v1/tier-problems")),
    "minio-unconverted": Kind("Objects are served from MinIO's files, which are not repaired.", "volume convert", _MINIO, is_choice=True),
    "minio-converting": Kind("The conversion of MinIO's volume has not finished.", "volume status", _MINIO),
    "minio-running": Kind("MinIO has run on the volume while this store served it.", "volume status", _MINIO),
    "minio-drives": Kind("Drives with unconverted data of MinIO are missing.", "volume status", _MINIO, causes=("drive-down",)),
    "minio-damaged": Kind("Objects in MinIO's files are damaged or missing.", "cluster verify", _MINIO),
    "minio-unreadable": Kind("Some objects of MinIO cannot be read.", "volume status", _MINIO, is_choice=True),
    "minio-left-out": Kind("Settings or rights of MinIO were not carried over.", "volume status", _MINIO, is_choice=True),
    "cdn-purges": Kind("Purges of a CDN fail.", "cdn list", ("See why", "/ui/cdns/{}/")),
    "events-undelivered": Kind("Events were given up.", "events list", ("Retry or discard them", "/admin/events/delivery/")),
    "identity-source": Kind("An LDAP or OIDC source cannot be checked.", "identity list", ("See the sources", "/ui/access/sources/")),
    "cells": Kind("This cell or its namespace needs attention.", "namespace status", ("See the cells", "/ui/cells/")),
    "jobs-failed": Kind("Jobs have used up their attempts.", "jobs list --state failed", ("Review and retry", "/ui/jobs/?state=failed"), causes=(*_ANY, *_OUTSIDE)),
    "job-paused": Kind("A job type is paused.", "jobs list", ("Resume it", "/ui/jobs/schedule/#type-{}"), is_choice=True),
    "notification-failed": Kind("An address or a heartbeat URL cannot be reached.", "notify test", ("See the addresses", "/ui/integrations/notifications/"), is_local=True),
    "other": Kind("A problem that code for an earlier release has added.", "doctor"),
}
# fmt: on
