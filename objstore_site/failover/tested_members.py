"""The members' states together with the results of their probes."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from storage_nodes.cluster.members import Database, HostState, Members, Problem


@dataclass(frozen=True, kw_only=True)
class TestedHost(HostState):
    """The fields are an interface. Texts are empty if there is nothing to say, or it is unknown."""

    __test__ = False

    # The first probe of this host that fails.
    fault: str = ""
    # What its database is doing, or waiting for, while it does not stream.
    activity: str = ""
    etcd_version: str = ""
    postgres_version: str = ""
    needs_restart: bool = False


@dataclass(frozen=True, kw_only=True)
class TestedMembers(Members):
    """A member that fails a probe does not count towards a failover."""

    __test__ = False

    hosts: tuple[TestedHost, ...] = ()

    def problems(self) -> Iterator[Problem]:
        yield from super().problems()
        if names := [host.name for host in self.hosts if host.needs_restart]:
            text = f"Changed settings of PostgreSQL await a restart on {', '.join(names)}."
            yield Problem(text, "Restart `objstore run` there, one at a time and the primary last.")

    def restart_obstacle(self, name: str) -> str:
        """Why stopping this host now would stop a database that should fail over; else empty."""
        if not (self.is_meant_to_fail_over and any(host.name == name for host in self.members)):
            return ""
        # Without a primary there is no service to protect, and a restart may be the remedy.
        if not self.primary:
            return ""
        if name == self.primary and (self.anchor or self.is_failover_paused):
            return self.host_loss()[1]
        return "" if self._runs_without([name]) else self.host_loss()[1]

    def _runs_without(self, lost: Collection[str]) -> bool:
        return super()._runs_without([*lost, *(host.name for host in self.hosts if host.fault)])

    def _fault(self, host: HostState) -> str:
        assert isinstance(host, TestedHost)
        fault = super()._fault(host)
        if host.is_up and host.activity and host.database is Database.NOT_STREAMING:
            return f"{fault or f'The database on {host.name} is not ready.'} {host.activity}"
        return fault or (host.fault if self.primary else "")
