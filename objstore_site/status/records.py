"""The checks of status that need only the database and the home. The dashboard shows these."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import timedelta
from importlib import import_module
from typing import Any

from django.db import DatabaseError

from buckets import conflicts
from objects.services.reports import availability
from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.config import config as current_config
from objstore_core.base.errors import StoreError
from objstore_features.backup import status as backup_status
from objstore_features.backup import window
from objstore_features.health.problems import level_of, subject_of
from objstore_site.home import membership
from objstore_site.hosts import certificate
from objstore_site.processes import listeners
from objstore_site.recovery import findings as backup_findings
from objstore_site.status import features
from objstore_site.status.report import Problem, Report, State
from objstore_site.status.storage import add_storage
from storage_nodes.cluster import database_disks, exposure
from storage_nodes.cluster import status as cluster_status
from storage_nodes.node.disk import NO_INODES

_CODES_OF_NOTICES = {
    notices.RECOVERY: "recovery",
    notices.DAMAGE: "database-damaged",
    notices.KEYS: "keys",
    notices.COPY: "copy",
    notices.CRASHES: "process-crashing",
    notices.DELIVERY: "notification-failed",
}


def problems() -> list[Problem]:
    """Nodes and drives are taken to be as a dispatcher has recorded them."""
    config, cluster = current_config(), cluster_status.status(may_scan=False)
    report, drives = Report(home=str(config.home)), {one["uuid"] for one in cluster["drives"]}
    up = (one["name"] for one in cluster["nodes"] if one["state"] != "down")
    add_storage(report, cluster, dict.fromkeys(up, drives))
    add_service(report, config, cluster)
    check_keys(report, config, ask=())
    return [*report.problems, *of_home(config)]


def of_home(config: Config) -> Iterator[Problem]:
    """This host's notices and its certificate."""
    for topic, one in notices.read(config.home).items():
        if code := _CODES_OF_NOTICES.get(topic):
            subject = subject_of(one.problem) if topic == notices.KEYS else ""
            yield Problem(level_of(one.is_critical), one.problem, one.fix, code, subject)
    for found in certificate.check_expiry(listeners.as_started(config)):
        yield Problem(level_of(found.level == "error"), found.problem, found.fix, "certificate")


def add_service(report: Report, config: Config, cluster: dict[str, Any]) -> None:
    """Everything in the database but what `add_storage` concludes."""
    service = availability.current(cluster["stored"])
    report.service, report.backups = service.summary, backup_status.current().message
    if earliest := window.earliest_whole_restore():
        report.whole_restore_from = f"{earliest + timedelta(seconds=1):%Y-%m-%dT%H:%M:%SZ}"
    report.problems += _of_drives(cluster)
    for one in (*service.members.problems(), *service.problems()):
        level = level_of(one.is_critical)
        report.problems.append(Problem(level, one.text, one.fix, one.code, one.subject))
    for disk in database_disks.problems():
        code = "database-disk-full" if disk.is_critical else "database-disk-low"
        level = level_of(disk.is_critical)
        report.problems.append(Problem(level, disk.text, disk.fix, code, disk.disk))
    for closed in conflicts.current():
        subject = subject_of(closed.fix)
        report.problems.append(
            Problem(State.DEGRADED, closed.problem, closed.fix, "conflict", subject)
        )
    for code, found in backup_findings.with_codes():
        level = level_of(found.level == "error")
        report.problems.append(Problem(level, found.problem, found.fix, code))
    report.problems += features.problems()


def check_keys(report: Report, config: Config, *, ask: Collection[str]) -> None:
    """Add where a cluster's keys are kept. Only the nodes named in `ask` are contacted."""
    try:
        if membership.read(config.home):
            import_module("objstore_site.status.keys").survey_keys(report, config, ask)
    except (StoreError, DatabaseError) as error:
        text, fix = f"The keys were not checked: {error}", "Run `objstore doctor`."
        report.problems.append(Problem(State.WARNING, text, fix, "keys-unchecked"))


def _of_drives(cluster: dict[str, Any]) -> Iterator[Problem]:
    for drive in (one for one in cluster["drives"] if one["reason"] == NO_INODES):
        text = f"Drive {drive['id']} at {drive['path']} is full. {NO_INODES}"
        fix = "Delete files there; see `df -i`."
        yield Problem(State.WARNING, text, fix, "drive-full", str(drive["id"]))
    if cluster["stored"]["journal"]["nodes"] == 0 and exposure.host_count() > 1:
        text = "Part of the journal is on one node only."
        yield Problem(State.WARNING, text, "", "journal-exposed")
