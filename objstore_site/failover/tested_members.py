"""The members' states together with the results of their probes."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from objstore_site.failover.reports import IS_FULL
from storage_nodes.cluster.members import Database, HostState, Members, Problem

_REJOIN = (
    "Take it out of the load balancer, and copy what it has received. Then empty it, and start it"
    " with the cluster's list of hosts, or run `objstore cluster join TOKEN DRIVE` there."
)


@dataclass(frozen=True, kw_only=True)
class TestedHost(HostState):
    """The fields are an interface. Texts are empty if there is nothing to say, or it is unknown."""

    __test__ = False

    # The first probe of this host that fails.
    fault: str = ""
    # What its watchdog says of the disk of its home or database, such as "hangs".
    disk_fault: str = ""
    # Whether its address answers as a different store.
    is_other_store: bool = False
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
        for host in (one for one in self.hosts if one.is_other_store):
            text = (
                f"{host.address}, the address of {host.name}, answers as a different store. What"
                " clients write there does not reach this cluster."
            )
            yield Problem(text, _REJOIN, is_critical=True, code="other-store", subject=host.name)
        yield from super().problems()
        if names := [host.name for host in self.hosts if host.needs_restart]:
            text = f"Changed settings of PostgreSQL await a restart on {', '.join(names)}."
            yield Problem(
                text,
                "Restart `objstore run` there, one at a time and the primary last.",
                code="member-settings",
            )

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
        faulty = (host.name for host in self.hosts if host.fault or host.disk_fault)
        return super()._runs_without([*lost, *faulty])

    def _remedy(self, host: HostState) -> str:
        assert isinstance(host, TestedHost)
        if host.is_other_store:
            return _REJOIN
        if host.disk_fault == IS_FULL:
            return "Free space there. Never delete files in pg_wal."
        if host.disk_fault:
            return "Check that disk. If it does not recover, switch the host off and replace it."
        return super()._remedy(host)

    def _fault(self, host: HostState) -> str:
        assert isinstance(host, TestedHost)
        if host.disk_fault:
            return f"The disk of the home or the database on {host.name} {host.disk_fault}."
        fault = super()._fault(host)
        if host.is_up and host.activity and host.database is Database.NOT_STREAMING:
            return f"{fault or f'The database on {host.name} is not ready.'} {host.activity}"
        return fault or (host.fault if self.primary else "")
