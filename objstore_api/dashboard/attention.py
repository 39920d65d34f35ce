"""The store's health in one sentence, and what an operator should attend to. Scans no data."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from buckets import conflicts
from objects.models import RemoteCopy
from objects.services.reports import availability
from objstore_core.base import clock, notices
from objstore_core.base.config import config
from objstore_core.base.db.standbys import STANDBYS, Standbys
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs import feed_status, instance, trusted_clock
from objstore_core.jobs.models import FAILED, Job, JobFamily
from objstore_features.activity import capacity, traffic
from objstore_features.activity.recorder import WHOLE_STORE
from objstore_features.backup import status as backup_status
from objstore_features.cdn import purges as cdn_purges
from objstore_features.events.models import Delivery
from objstore_features.identity import status as identity_status
from objstore_features.namespace import membership
from objstore_features.namespace import status as namespace_status
from objstore_features.replication.models import Link
from storage_nodes.cluster import (
    database_disks,
    default_policy,
    exposure,
    holds,
    lost_data,
    replacement,
    survey,
)
from storage_nodes.cluster.capacity import is_full
from storage_nodes.cluster.placement import in_group
from storage_nodes.cluster.redundancy import LOST
from storage_nodes.cluster.status_text import unreadable_advice
from storage_nodes.cluster.tolerance import tolerance
from storage_nodes.models import Drive, Node
from storage_nodes.policy import policy
from storage_nodes.volumes.failure_domains import UNKNOWN_DISKS

_STALE = timedelta(seconds=15)
_FULL_SOON = timedelta(days=30)
_JOURNAL_LAG_S = 120
_MIN_FREE = 0.1
_CLUSTER = "/ui/cluster/"


@dataclass(frozen=True)
class Finding:
    text: str
    remedy: str
    url: str
    critical: bool = False


@dataclass(frozen=True)
class Health:
    tone: str
    sentence: str
    findings: list[Finding]


def health(forecast: capacity.Forecast | None) -> Health:
    measured = survey.latest()
    findings = [*_hardware(), *_space(forecast), *(_data(measured) if measured else ()), *_work()]
    findings += _losses()
    service = availability.current()
    findings += [
        *_notices(),
        *_shared_disks(),
        *_service(service),
        *_database_disks(),
        *_backups(),
        *_journal(),
        *_clock(),
        *_ownership(),
        *_cells(),
        *_tiers(),
        *_identity_sources(),
    ]
    findings.sort(key=lambda finding: not finding.critical)
    if findings and findings[0].critical:
        return Health("danger", "The store needs your attention now.", findings)
    if findings:
        return Health(
            "warning",
            f"The store is running, with {counted(len(findings), 'thing')} to look at.",
            findings,
        )
    sentence = "The store is healthy."
    if measured and (spare := measured["stored"]["tolerance"]["drives"]):
        drives = counted(spare, "drive")
        sentence = f"The store is healthy: its data survives losing {drives}."
    if len(service.members.hosts) > 1:
        sentence += f" {service.summary}"
    return Health("success", sentence, [])


def _clock() -> Iterator[Finding]:
    if hold := trusted_clock.hold():
        yield Finding(f"{hold.problem} {hold.fix}".replace("`", ""), "See the jobs", "/ui/jobs/")


def _ownership() -> Iterator[Finding]:
    if hold := instance.hold():
        text = f"{hold.problem} {instance.FIX}".replace("`", "")
        yield Finding(text, "See the jobs", "/ui/jobs/")


def _notices() -> Iterator[Finding]:
    for one in conflicts.current():
        yield Finding(str(one).replace("`", ""), "See the buckets", "/ui/buckets/", True)
    for topic, one in notices.read(config().home).items():
        if topic != notices.START:
            yield Finding(str(one).replace("`", ""), "See the drives", _CLUSTER, one.is_critical)


def _identity_sources() -> Iterator[Finding]:
    for name, problem in identity_status.problems():
        text = f"The people of {name} cannot all be checked, and keep their access. {problem}"
        yield Finding(text, "See the sources", "/ui/access/sources/")


def _hardware() -> Iterator[Finding]:
    drives = Drive.objects.exclude(state=Drive.State.REMOVED).order_by("pk")
    if not Node.objects.filter(last_seen__gte=clock.now() - _STALE).exists():
        yield Finding(
            "No node was seen lately. Are the dispatcher and the nodes running?",
            "See the nodes",
            _CLUSTER,
            True,
        )
    for node in Node.objects.filter(state=Node.State.DOWN, drive__in=drives).distinct():
        yield Finding(
            f"Node {node.name} is down. Start it again.", "See its drives", _CLUSTER, True
        )
    for drive in drives:
        url = f"{_CLUSTER}#drive-{drive.pk}"
        if drive.drained_at:
            yield Finding(f"Drive {drive.pk} is drained.", "Remove it", url)
        elif drive.state in (Drive.State.GONE, Drive.State.FENCED):
            _, fix = replacement.advice(drive.pk, drive.path, drive.state, drive.reason)
            cause = f"{drive.path}: {drive.reason}".rstrip(": .")
            text = f"Drive {drive.pk} is {drive.state}. {cause}. {fix}".replace("`", "")
            yield Finding(text, "Restore or remove it", url)
    standbys = Standbys(*statements.rows(STANDBYS)[0])
    if standbys.blocks_writes:
        yield Finding(
            standbys.describe(), "See the database's status", "/api/v1/cluster/status", True
        )


def shared_disk_warning() -> str:
    """What sharing physical disks costs in redundancy. It is empty if it costs nothing."""
    groups = defaultdict(list)
    for view in capacity.drive_views():
        if view.state not in LOST:
            groups[view.group].append(view)
    default = policy(default_policy.current())
    for group, views in sorted(groups.items()):
        disks = len({view.disk for view in views})
        drives = f"{len(views)} drives" + (f" of the group {group}" if len(groups) > 1 else "")
        if disks == len(views):
            continue
        if disks == 1:
            return f"All {drives} share one disk. If it fails, all their data is lost."
        if not in_group(views, default):
            return f"The {drives} share {disks} disks, so one failure can take several of them."
        judged = tolerance(views, default)
        if judged.disks < judged.drives:
            outcome = "Losing one disk can lose data"
            if judged.disks:
                spare = counted(judged.disks, "disk")
                outcome = f"Data under {default.name} survives losing only {spare}"
            return f"The {drives} share {disks} disks. {outcome}."
    return ""


def unknown_disk_note() -> str:
    """Says that drives which seem independent may not be. It is empty if all disks are known."""
    views = [view for view in capacity.drive_views() if view.state not in LOST]
    is_uncertain = len({view.disk for view in views}) > 1 and not all(view.disks for view in views)
    return UNKNOWN_DISKS if is_uncertain else ""


def _shared_disks() -> Iterator[Finding]:
    if text := shared_disk_warning():
        yield Finding(text, "Add drives on other disks", _CLUSTER)


def _service(service: availability.Availability) -> Iterator[Finding]:
    for problem in (*service.members.problems(), *service.problems()):
        yield Finding(problem.text, "See the hosts", f"{_CLUSTER}#hosts", problem.is_critical)


def _database_disks() -> Iterator[Finding]:
    for problem in database_disks.problems():
        yield Finding(problem.text, "Make room on that host", _CLUSTER, problem.is_critical)


def _backups() -> Iterator[Finding]:
    found, url = backup_status.current(), f"{_CLUSTER}#backups"
    if found.state == backup_status.UNAVAILABLE:
        yield Finding("Database backups are not possible.", "See why", url)
    elif found.state == backup_status.OVERDUE:
        yield Finding(found.message, "See why", url, True)
    elif found.errors or (found.wal_lag_s or 0) > backup_status.MAX_WAL_LAG_S:
        yield Finding("Database backups are failing or late.", "See why", url)


def _space(forecast: capacity.Forecast | None) -> Iterator[Finding]:
    views, default = capacity.drive_views(), policy(default_policy.current())
    remedy = "Reclaim space or add drives"
    low = sum(view.can_take(0) and view.free_bytes < _MIN_FREE * view.size_bytes for view in views)
    if is_full(in_group(views, default), default.copies_fast, config().coding.segment_size):
        yield Finding("The store is full and refuses writes.", remedy, _CLUSTER, True)
    elif low:
        yield Finding(
            f"Less than {_MIN_FREE:.0%} is free on {counted(low, 'drive')}.", remedy, _CLUSTER
        )
    elif forecast and forecast.full_at and forecast.full_at < clock.now() + _FULL_SOON:
        yield Finding(
            f"The disks will be full around {forecast.full_at:%Y-%m-%d}.", remedy, _CLUSTER
        )


def _losses() -> Iterator[Finding]:
    if (lost := lost_data.counts())["segments"]:
        yield Finding(lost_data.advice(lost)[0], "See which", "/ui/cluster/what-if/", True)


def _data(measured: dict[str, Any]) -> Iterator[Finding]:
    levels, scrub = measured["stored"]["levels"], measured["scrub"]
    if count := sum(one["segments"] for one in levels if one["drives"] < 0):
        states = Drive.objects.exclude(state=Drive.State.REMOVED).values_list(
            "state", "node__state"
        )
        is_down = any(own == Drive.State.GONE or node == Node.State.DOWN for own, node in states)
        text = " ".join(unreadable_advice(count, are_drives_down=is_down)).replace("`", "")
        if is_down or count > lost_data.counts()["segments"]:
            yield Finding(
                text, "Bring drives back" if is_down else "See the drives", _CLUSTER, True
            )
    if count := sum(one["segments"] for one in levels if one["degraded"] and one["drives"] >= 0):
        yield Finding(
            f"Redundancy is reduced for {counted(count, 'segment')}.",
            "Follow the repairs",
            "/ui/jobs/?type=repair",
        )
    if any(one["drives"] == 0 and not one["degraded"] for one in levels):
        text = "Some data has no redundancy, so losing one drive loses it."
        yield Finding(text, "Add drives or change the policy", _CLUSTER)
    if count := scrub["inconsistent"]:
        yield Finding(
            f"Scrubbing found {counted(count, 'inconsistent segment')}.",
            "See which",
            "/admin/storage_nodes/segmentcheck/?inconsistent__exact=1",
            True,
        )
    if count := scrub["overdue"]:
        yield Finding(
            f"Scrubbing is overdue for {counted(count, 'segment')}.",
            "Run it now",
            "/ui/jobs/schedule/#type-scrub",
        )


def _journal() -> Iterator[Finding]:
    if hold := holds.current():
        text = f"{hold.problem} {hold.fix}".replace("`", "")
        yield Finding(text, "See the drives", _CLUSTER, hold.is_critical)
    spare, url = exposure.of_journal(), "/ui/jobs/?type=journal"
    if (spare["drives"] or 0) < 0:
        text = "A journal file has no readable copy, so a lost database could not be rebuilt."
        yield Finding(text, "See its job", url, True)
    elif spare["nodes"] == 0 and exposure.host_count() > 1:
        yield Finding("Part of the journal is on one node only.", "See its job", url)


def _cells() -> Iterator[Finding]:
    if (here := membership.load()) is not None:
        for text in namespace_status.problems(here):
            yield Finding(text, "See the cells", "/ui/cells/")


def _tiers() -> Iterator[Finding]:
    if RemoteCopy.objects.filter(state=RemoteCopy.State.LIVE).exclude(problem="").exists():
        text = "A remote tier has damaged or missing data."
        yield Finding(text, "See which", "/api/v1/tier-problems", True)


def _work() -> Iterator[Finding]:
    if count := Job.objects.filter(state=FAILED).count():
        yield Finding(
            f"{counted(count, 'job')} failed.", "Review and retry", "/ui/jobs/?state=failed"
        )
    for name in JobFamily.objects.filter(paused=True).values_list("name", flat=True):
        yield Finding(
            f"The job type {name} is paused.", "Resume it", f"/ui/jobs/schedule/#type-{name}"
        )
    if feed_status.journal_lag_s() > _JOURNAL_LAG_S:
        yield Finding(
            "The metadata journal is behind. Are the workers running?",
            "See its job",
            "/ui/jobs/?type=journal",
        )
    if count := Link.objects.exclude(last_error="").count():
        yield Finding(
            f"Replication fails for {counted(count, 'destination')}.",
            "See the errors",
            "/admin/replication/link/",
        )
    failing = cdn_purges.due().exclude(last_error="")
    for name in failing.values_list("cdn__name", flat=True).distinct():
        yield Finding(
            f"Purges of the CDN {name} fail, so it may serve old or private objects.",
            "See why",
            f"/ui/cdns/{name}/",
        )
    if Delivery.objects.filter(dead=True).exists():
        yield Finding(
            "Some events could not be delivered.",
            "Retry or discard them",
            "/admin/events/delivery/",
        )
    if count := sum(point.server_errors for point in traffic.history(WHOLE_STORE, 60, 15)):
        yield Finding(
            f"{counted(count, 'request')} got a server error in the last 15 minutes.",
            "See why",
            "/ui/access/failures/?q=50",
        )
