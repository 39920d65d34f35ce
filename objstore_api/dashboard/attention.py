"""The store's health in one sentence, and what an operator should attend to, from status."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from urllib.parse import quote

from objects.services.reports import availability
from objstore_core.base import pasteable
from objstore_core.base.wording import counted
from objstore_features.activity import capacity, traffic
from objstore_features.activity.recorder import WHOLE_STORE
from objstore_features.health import acknowledgements
from objstore_features.health.problems import Problem, State
from storage_nodes.cluster import (
    default_policy,
    survey,
)
from storage_nodes.cluster.placement import in_group
from storage_nodes.cluster.redundancy import LOST
from storage_nodes.cluster.tolerance import tolerance
from storage_nodes.policy import policy
from storage_nodes.volumes.failure_domains import UNKNOWN_DISKS

_LINK_SUFFICES = {
    "no-redundancy", "shared-disks", "disk-low", "disks-filling", "drive-drained", "scrub-overdue",
    "segments-degraded", "jobs-failed", "job-paused", "events-undelivered",
}  # fmt: skip


@dataclass(frozen=True)
class Finding:
    text: str
    remedy: str
    url: str
    critical: bool = False
    # The code by which it can be acknowledged, if it can.
    choice: str = ""


@dataclass(frozen=True)
class Health:
    tone: str
    sentence: str
    findings: list[Finding]
    acknowledged: list[Problem] = field(default_factory=list)


def health(forecast: capacity.Forecast | None = None) -> Health:
    """`forecast` is not used, because status makes its own."""
    problems, acknowledged = acknowledgements.recorded()
    findings = [*map(_finding, sorted(problems, key=lambda one: -one.level.rank)), *_errors()]
    if findings and findings[0].critical:
        return Health("danger", "The store needs your attention now.", findings, acknowledged)
    if findings:
        sentence = f"The store is running, with {counted(len(findings), 'thing')} to look at."
        return Health("warning", sentence, findings, acknowledged)
    sentence, measured, service = "The store is healthy.", survey.latest(), availability.current()
    if measured and not acknowledged and (spare := measured["stored"]["tolerance"]["drives"]):
        sentence = f"The store is healthy: its data survives losing {counted(spare, 'drive')}."
    if len(service.members.hosts) > 1:
        sentence += f" {service.summary}"
    return Health("success", sentence, [], acknowledged)


def _finding(one: Problem) -> Finding:
    label, path = one.kind.link
    # Where the link says what to do, the advice for the command line would repeat it.
    text = one.problem if one.code in _LINK_SUFFICES else f"{one.problem} {one.fix}".strip()
    if one.code == "shared-disks":
        text = shared_disk_warning() or text
    return Finding(
        pasteable.text(text).replace("`", ""),
        label,
        path.format(quote(one.subject, safe="")),
        critical=one.level is not State.WARNING,
        choice=one.code if one.is_choice else "",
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


def _errors() -> Iterator[Finding]:
    if count := sum(point.server_errors for point in traffic.history(WHOLE_STORE, 60, 15)):
        yield Finding(
            f"{counted(count, 'request')} got a server error in the last 15 minutes.",
            "See why",
            "/ui/access/failures/?q=50",
        )
