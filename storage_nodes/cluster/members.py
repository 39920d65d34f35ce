"""The hosts that run a store's database, and whether it would fail over.

It needs neither Django nor the database. `objstore_site.failover.overview` supplies the values.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from enum import StrEnum

CLIENT, VOTER = "client", "voter"
MAX_LAG_S = 30.0
_FULL_SIZE = 3
_SEE_LOGS = "If this lasts, read logs/patroni.log and logs/etcd.log on that host."


class Mode(StrEnum):
    """Who runs the database."""

    SINGLE = "single"
    EXTERNAL = "external"
    NO_HA = "no-ha"
    HA = "ha"


class Database(StrEnum):
    """The state of a host's PostgreSQL."""

    NONE = ""
    PRIMARY = "primary"
    SYNCHRONOUS = "synchronous standby"
    ASYNCHRONOUS = "asynchronous standby"
    NOT_STREAMING = "not streaming"


@dataclass(frozen=True, kw_only=True)
class HostState:
    """One host. The fields are an interface; None means unknown or not applicable."""

    name: str
    address: str
    zone: str
    role: str
    is_up: bool | None
    database: Database = Database.NONE
    has_quorum: bool = False
    serves_redis: bool = False
    lag_bytes: int | None = None
    lag_s: float | None = None
    obstacle: str = ""

    @property
    def is_member(self) -> bool:
        return self.role != CLIENT


@dataclass(frozen=True)
class Problem:
    """Something that an operator should act on."""

    text: str
    fix: str
    is_critical: bool = False
    # As `objstore status` reports them.
    code: str = field(default="other", compare=False)
    subject: str = field(default="", compare=False)


@dataclass(frozen=True, kw_only=True)
class Members:
    """A cluster's hosts, as this one sees them."""

    mode: Mode
    hosts: tuple[HostState, ...] = ()
    primary: str = ""
    # The only host that may be the primary, while there is no failover.
    anchor: str = ""
    recovering: str = ""
    is_failover_paused: bool = False
    is_agent_silent: bool = False
    has_own_redis: bool = False

    @property
    def members(self) -> list[HostState]:
        return [host for host in self.hosts if host.is_member]

    @property
    def is_meant_to_fail_over(self) -> bool:
        return self.mode is Mode.HA and len(self.members) >= _FULL_SIZE

    @property
    def is_known(self) -> bool:
        """Whether there is a current report of the hosts."""
        return any(host.is_up for host in self.hosts)

    def host_loss(self) -> tuple[bool | None, str]:
        """Whether the database survives the loss of any one host, or None if unknown, and why."""
        if self.mode is Mode.EXTERNAL:
            return None, "The database is your own, and objstore cannot tell whether it fails over."
        if self.mode is Mode.SINGLE:
            return False, "The store runs on one host. Three hosts make it highly available."
        if self.mode is Mode.NO_HA:
            return False, (
                f"It stops with {self.anchor}, which runs the only database."
                " `objstore cluster enable-ha` converts the cluster."
            )
        if not self.is_known:
            return None, "This host's agent is not running, so the members' states are unknown."
        if obstacle := self._failover_obstacle():
            return False, obstacle
        return True, "The database fails over to a standby that has every commit."

    def fatal_zone(self) -> str | None:
        """A zone without which the database would stop, if there is one."""
        for zone in sorted({host.zone for host in self.members}):
            if not self._runs_without([host.name for host in self.members if host.zone == zone]):
                return zone
        return None

    def problems(self) -> Iterator[Problem]:
        """What is wrong with the members, as opposed to a consequence of the cluster's size."""
        if self.is_agent_silent:
            yield Problem(
                "This host's agent is not running.",
                "Start `objstore run`. If it is running, read logs/agent.log.",
                self.mode is Mode.HA,
                "agent-down",
            )
        if self.mode is not Mode.HA or not self.is_known:
            return
        if self.recovering:
            fix = "Wait for it. If it was killed, run `objstore cluster recover` there again."
            yield Problem(
                f"The cluster is paused for a recovery on {self.recovering}.",
                fix,
                True,
                "no-primary",
            )
            return
        if not self.primary:
            fix = (
                "A failover takes up to 30 s. Otherwise start the members that are down, or run"
                " `objstore cluster recover` if they are gone for good."
            )
            yield Problem("The database has no primary.", fix, True, "no-primary")
        if self.is_failover_paused:
            fix = "Run `objstore cluster patronictl resume`."
            yield Problem(
                "Patroni is paused, so the database does not fail over.",
                fix,
                code="failover-paused",
            )
        for host in self.members:
            if fault := self._fault(host):
                yield Problem(fault, self._remedy(host), code="member-fault", subject=host.name)
            elif (host.lag_s or 0) > MAX_LAG_S:
                text = f"The standby on {host.name} is {host.lag_s:.0f} s behind."
                yield Problem(
                    text,
                    "Check its disk, its load and the network.",
                    code="member-fault",
                    subject=host.name,
                )
        if len({host.zone for host in self.members}) < _FULL_SIZE:
            for host in self.hosts:
                if host.obstacle and not host.is_member:
                    text = f"{host.name} cannot become a member. {host.obstacle}"
                    yield Problem(
                        text,
                        "Remove the cause, then restart `objstore run` there.",
                        code="member-settings",
                        subject=host.name,
                    )

    def _remedy(self, host: HostState) -> str:
        remove = f", or run `objstore cluster remove-host {host.name}`"
        return _SEE_LOGS if host.is_up else f"Start it{remove if self.primary else ''}."

    def _failover_obstacle(self) -> str:
        if self.recovering:
            return f"The cluster is paused for a recovery on {self.recovering}."
        if not self.primary:
            return "The database has no primary."
        if len(self.members) < _FULL_SIZE:
            return (
                f"It stops with {self.primary}, which runs the primary database. Failover needs"
                f" three members, and the cluster has {len(self.members)}."
            )
        if self.is_failover_paused:
            return "Patroni is paused, so the database does not fail over."
        if self.anchor or not all(self._runs_without([host.name]) for host in self.members):
            faults = " ".join(filter(None, map(self._fault, self.members)))
            return faults or "Commits do not wait for a standby yet."
        return ""

    def _runs_without(self, lost: Collection[str]) -> bool:
        """etcd needs a majority, and a primary needs a standby to confirm its commits."""
        voters = [host for host in self.hosts if host.role == VOTER]
        left = [host for host in voters if host.is_up and host.name not in lost]
        current = sum(host.database in (Database.PRIMARY, Database.SYNCHRONOUS) for host in left)
        return 2 * sum(host.has_quorum for host in left) > len(voters) and current >= 2

    def _fault(self, host: HostState) -> str:
        if not host.is_up:
            return f"The member {host.name} is down."
        if not self.primary:
            return ""
        if host.database is Database.NOT_STREAMING:
            return f"The standby on {host.name} is not streaming."
        if not self.is_meant_to_fail_over:
            return ""
        if host.role != VOTER:
            return f"{host.name} has no vote in etcd yet."
        if not host.has_quorum:
            return f"{host.name} cannot reach a majority of etcd."
        if host.database is Database.ASYNCHRONOUS and not self.anchor:
            return f"The standby on {host.name} does not confirm commits."
        return ""
