"""Whether the service, as opposed to the data, survives the loss of a host or a zone.

It does if the database fails over, and the remaining drives can serve reads and take writes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from dataclasses import asdict, dataclass
from typing import Any

from buckets.models import FAST, STRICT, Bucket
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.base.wording import counted
from objstore_core.django_helpers import interfaces, statements
from storage_nodes.cluster import default_policy, survey
from storage_nodes.cluster.inventory import DRIVES, DriveView, drive_views
from storage_nodes.cluster.members import Members, Mode, Problem
from storage_nodes.cluster.placement import in_group
from storage_nodes.cluster.tolerance import losses_by_unit
from storage_nodes.policy import policy

_UNITS: dict[str, Callable[[DriveView], Hashable]] = {
    "host": lambda drive: drive.machine,
    "zone": lambda drive: drive.zone,
}
_STORED = {"host": "nodes", "zone": "zones"}
_ROLLED_BACK = "SELECT substr(key, 7) FROM job WHERE family = 'scrub' AND detail ? 'rolled_back'"


@dataclass(frozen=True, kw_only=True)
class Availability:
    """None means that objstore cannot tell."""

    members: Members
    survives_a_host: bool | None
    survives_a_zone: bool | None
    reason: str

    @property
    def summary(self) -> str:
        if self.survives_a_host is None:
            return "Whether the service survives the loss of a host is unknown."
        if not self.survives_a_host:
            return "The service does not survive the loss of a host."
        if self.survives_a_zone:
            return "The service survives the loss of any one host or zone."
        return "The service survives the loss of any one host, but not of a zone."

    def problems(self) -> Iterator[Problem]:
        """Why a cluster that is large enough to survive a host does not, beyond members' faults."""
        members = self.members
        text = f"{self.summary} {self.reason}"
        if members.host_loss()[0] and not self.survives_a_host:
            yield Problem(
                text, "Wait for the repair and rebalance jobs, or add drives.", code="host-loss"
            )
        elif members.mode is Mode.NO_HA and len(members.hosts) >= 3:
            yield Problem(
                text, "Upgrade every host and open the members' ports first.", code="no-failover"
            )

    def to_dict(self) -> dict[str, Any]:
        """The keys are an interface."""
        return {
            "survives_a_host": self.survives_a_host,
            "survives_a_zone": self.survives_a_zone,
            "summary": self.summary,
            "reason": self.reason,
            **members_to_dict(self.members),
        }


def members_to_dict(members: Members) -> dict[str, Any]:
    """What `cluster members --json` prints."""
    return {
        "mode": members.mode,
        "primary": members.primary or None,
        "database_fails_over": members.host_loss()[0],
        "hosts": [asdict(host) for host in members.hosts],
        "problems": [asdict(problem) for problem in members.problems()],
    }


def current(stored: dict[str, Any] | None = None) -> Availability:
    """`stored` is a fresh `exposure.of_store()`; the default is that of the last survey."""
    members: Members = interfaces.CLUSTER_MEMBERS.load()()
    fails_over, reason = members.host_loss()
    if fails_over is False:
        return Availability(
            members=members, survives_a_host=False, survives_a_zone=False, reason=reason
        )
    drives = drive_views(statements.rows(DRIVES))
    spare = _spare(stored) if stored else _surveyed_spare(drives)
    if obstacle := _drives_obstacle("host", drives, spare) or _rolled_back():
        return Availability(
            members=members, survives_a_host=False, survives_a_zone=False, reason=obstacle
        )
    if fails_over and (zone := members.fatal_zone()) is not None:
        obstacle = f"The zone {zone} has more than one member."
    obstacle = obstacle or _drives_obstacle("zone", drives, spare)
    if members.has_own_redis:
        reason += " Redis is your own, and background jobs wait while it is down."
    return Availability(
        members=members,
        survives_a_host=fails_over,
        survives_a_zone=False if obstacle else fails_over,
        reason=f"{reason} {obstacle}".strip(),
    )


def measure() -> None:
    """Set the gauge. What is unknown is left out."""
    found = current()
    answers = {"host": found.survives_a_host, "zone": found.survives_a_zone}
    metrics.service_survives.values = {
        (domain,): int(answer) for domain, answer in answers.items() if answer is not None
    }


def _rolled_back() -> str:
    names = ", ".join(name for (name,) in statements.rows(_ROLLED_BACK))
    return names and f"These drives were rolled back, and a scrub finds what they lack: {names}."


def _spare(stored: dict[str, Any]) -> dict[str, int]:
    """From the levels, because the overall tolerance includes the journal, which reads ignore."""
    return {
        unit: min((level[name] for level in stored["levels"]), default=1)
        for unit, name in _STORED.items()
    }


def _surveyed_spare(drives: list[DriveView]) -> dict[str, int]:
    """A survey is minutes old. If it found nothing degraded, hosts that are down now count."""
    stored = (survey.latest() or {}).get("stored", {"levels": []})
    spare = _spare(stored)
    if stored["levels"] and not any(level["degraded"] for level in stored["levels"]):
        silent = [drive for drive in drives if drive.node_state != "up" and drive.state != "gone"]
        spare = {unit: spare[unit] - len(set(map(_UNITS[unit], silent))) for unit in spare}
    return spare


def _drives_obstacle(unit: str, drives: list[DriveView], spare: dict[str, int]) -> str:
    """Why the drives could not serve every request without one such unit; empty if they could."""
    usable = [drive for drive in drives if drive.can_take(config().coding.segment_size)]
    in_use = set(Bucket.objects.values_list("storage_policy", "ack").distinct())
    for name, ack in sorted({(default_policy.current(), FAST), *in_use}):
        rules = policy(name)
        held = Counter(map(_UNITS[unit], in_group(usable, rules)))
        left = held.total() - max(held.values(), default=0)
        needed = rules.acknowledged_copies("strict" if ack == STRICT else "fast")
        if left < needed:
            return (
                f"{'Strict writes' if ack == STRICT else 'Writes'} under {name} need"
                f" {counted(needed, 'drive')}, and the loss of a {unit} can leave {left}."
            )
        if losses_by_unit(usable, rules, [_UNITS[unit]]) == [0]:
            return f"Data written now under {name} could not be read without one of the {unit}s."
    if spare[unit] < 1:
        return f"Some stored data could not be read without one of the {unit}s."
    return ""
