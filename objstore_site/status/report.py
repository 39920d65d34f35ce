"""The result of `objstore status`, and its text."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from typing import Any

from objstore_core.base.version import VERSION
from objstore_core.base.wording import counted
from objstore_features.health.messages import advice_with_choice
from objstore_features.health.problems import Problem, State
from storage_nodes.cluster.status_text import size_text
from storage_nodes.volumes import failure_domains

__all__ = ["Problem", "Report", "State"]

_HEADLINES = {
    State.HEALTHY: "The store is running and healthy.",
    State.WARNING: "The store is running, with warnings.",
    State.DEGRADED: "The store is degraded.",
    State.UNAVAILABLE: "The store cannot serve all requests.",
    State.STOPPED: "The store is stopped.",
}
_EXIT_STATUSES = {State.DEGRADED: 3, State.UNAVAILABLE: 4, State.STOPPED: 5}


@dataclass(kw_only=True)
class Report:
    """The fields are those of `--json`. What could not be determined is None."""

    home: str
    version: str = VERSION
    processes: list[str] = field(default_factory=list)
    s3_url: str | None = None
    console_url: str | None = None
    nodes: dict[str, int] | None = None
    drives: dict[str, int] | None = None
    capacity: dict[str, int] | None = None
    unknown_disks: int = 0
    survives: dict[str, int] | None = None
    database_standbys: int | None = None
    service: str | None = None
    backups: str | None = None
    whole_restore_from: str | None = None
    keys: str | None = None
    asleep_since: str | None = None
    problems: list[Problem] = field(default_factory=list)
    acknowledged: list[Problem] = field(default_factory=list)

    @property
    def state(self) -> State:
        """The level of the worst problem."""
        return self._worst_first()[0].level if self.problems else State.HEALTHY

    @property
    def exit_status(self) -> int:
        """Zero while everything works, even with warnings."""
        return _EXIT_STATUSES.get(self.state, 0)

    def to_dict(self) -> dict[str, Any]:
        """What `--json` prints."""
        return {
            "state": self.state,
            **asdict(self),
            "problems": [one.to_dict() for one in self.problems],
            "acknowledged": [one.to_dict() for one in self.acknowledged],
        }

    def to_text(self) -> str:
        """The state, the facts that are known, and the problems with their fixes."""
        lines = [_HEADLINES[self.state], ""]
        lines += [f"{name:<12}{value}" for name, value in self._facts().items() if value]
        for one in self._worst_first():
            lines += ["", f"{one.level.capitalize()}: {one.problem} [{one.code}]"]
            lines.append(f"  {advice_with_choice(one)}")
        for one in self.acknowledged:
            lines += ["", f"Acknowledged: {one.problem} [{one.code}]"]
        return "\n".join(lines)

    def _worst_first(self) -> list[Problem]:
        return sorted(self.problems, key=lambda one: -one.level.rank)

    def _facts(self) -> dict[str, str | None]:
        facts = {"Home": self.home, "S3": self.s3_url, "Console": self.console_url}
        if self.nodes and self.drives and self.capacity:
            free, size = (size_text(self.capacity[name]) for name in ("free_bytes", "size_bytes"))
            disks = failure_domains.count_text(self.capacity["disks"], self.unknown_disks)
            facts["Nodes"] = "{up} of {total} up".format(**self.nodes)
            facts["Drives"] = f"{self.drives['up']} of {self.drives['total']} up, on {disks}"
            facts["Space"] = f"{free} free of {size}, before redundancy"
        if self.survives:
            count = self.survives["disks"]
            facts["Redundancy"] = (
                f"Object data survives the loss of {counted(count, 'physical disk')}."
                if count
                else "The loss of one physical disk can lose data."
            )
            if count and self.unknown_disks:
                spare = counted(count, "file system")
                facts["Redundancy"] = (
                    f"Object data survives the loss of {spare}. {failure_domains.UNKNOWN_DISKS}"
                )
        if self.database_standbys is not None:
            facts["Database"] = (
                f"It has {counted(self.database_standbys, 'synchronous standby server')}."
                if self.database_standbys
                else "It has no synchronous standby, so it depends on its own disk."
            )
        restore = self.backups and "No backup is known yet to bring back an earlier state whole."
        if self.whole_restore_from:
            restore = f"A restore would be whole back to {self.whole_restore_from}."
        facts |= {"Service": self.service, "Backups": self.backups, "Restore": restore}
        if self.asleep_since:
            facts["Asleep"] = f"Writing to the database was last tested at {self.asleep_since}."
        return facts | {"Keys": self.keys}
