"""Runs Patroni with guards against losing acknowledged commits in a failover.

The runner starts this as a script, which imports nothing of objstore. Its arguments are `patroni`
and the configuration file. The guards extend Patroni's internals, so its minor release is pinned.
Operators of their own servers run it with `python -m`, so the module's name must stay. They have
no agent, so that form adds `rollback_guard.py`.
"""

from __future__ import annotations

import logging
import os
import shutil
import sys
from collections.abc import Collection, Iterator
from time import monotonic
from typing import Any

import patroni.postgresql  # before `ha`, whose imports are otherwise circular
from patroni import global_config, ha
from patroni.__main__ import main
from patroni.collections import CaseInsensitiveSet
from patroni.dcs import Cluster, Leader, Member, slot_name_from_member_name
from patroni.postgresql.rewind import Rewind
from patroni.postgresql.slots import SlotsHandler
from patroni.postgresql.sync import SyncHandler
from patroni.quorum import QuorumStateResolver, Transition

log = logging.getLogger("patroni.ha")

# How long a last primary that is starting has to take over again.
_YIELD_S = 60.0


class RecheckingSyncHandler(SyncHandler):
    """After each change of `synchronous_standby_names`, every standby must catch up again."""

    def _handle_synchronous_standby_names_change(self) -> None:
        # This comes first, because Patroni records the new value before a query that can fail.
        if self._postgresql.synchronous_standby_names() != self._synchronous_standby_names:
            self._ready_replicas.clear()
        super()._handle_synchronous_standby_names_change()

    def set_synchronous_standby_names(self, sync: Collection[str], num: int | None = None) -> None:
        """In strict mode, a member that is promoted without voters still waits for a standby."""
        if num == 0 and not sync:
            num = global_config.min_synchronous_nodes
        super().set_synchronous_standby_names(sync, num)


class CatchUpResolver(QuorumStateResolver):
    """Keeps a departed standby among the voters until another has the commits that it confirmed.

    Patroni would drop it at once, and could then promote the other without asking it.
    """

    def __iter__(self) -> Iterator[Transition]:
        # A standby confirms commits as soon as it is in `sync`, which may be before it is a voter.
        voters, quorum, caught_up = self.voters | self.sync, self.quorum, self.numsync_confirmed
        # A voter that has returned may confirm commits at once, or it could never catch up.
        returned = CaseInsensitiveSet((self.voters & self.active) - self.sync)
        widened = CaseInsensitiveSet(self.sync | returned)
        readmission = [Transition("sync", self.leader, self.numsync, widened)] if returned else []
        for transition in super().__iter__():
            kind, leader, number, names = transition
            if kind == "sync":
                caught_up, readmission = 0, []
            elif kind == "quorum":
                needs_fewer_votes = number < quorum or voters - names - {leader}
                # Without voters, Patroni promotes nobody; see `succession.py`.
                if names and needs_fewer_votes and caught_up < max(len(names) - number, 1):
                    yield from readmission
                    return
                voters, quorum = names, number
            yield transition


class KeepingRewind(Rewind):
    """Leaves a copy to `stranded.py` if its diverged commits may be acknowledged ones."""

    @property
    def enabled(self) -> bool:
        mark = self._postgresql.config.get("no_rewind_if_exists")
        is_kept = (mark and _may_exist(mark)) or self._postgresql.name in _awaited()
        return super().enabled and not is_kept


class KeepingHa(ha.Ha):
    """Protects the last commits of a member that is awaited."""

    # The version of the voters' record that names the last primary, and since when this yields.
    _yielding: tuple[object, float] | None = None

    def _is_healthiest_node(
        self,
        members: Collection[Member],
        check_replication_lag: bool = True,
        leader: Leader | None = None,
    ) -> bool:
        is_healthiest = super()._is_healthiest_node(members, check_replication_lag, leader)
        return is_healthiest and not self._yields_to_last_primary()

    def _yields_to_last_primary(self) -> bool:
        """If that takes over again, its last commits need no merge."""
        sync = self.cluster.sync
        last = [one for one in self.cluster.members if one.name == sync.leader and one.api_url]
        if not last or last[0].name == self.state_handler.name or last[0].name not in _awaited():
            return False
        if self._yielding is None or self._yielding[0] != sync.version:
            self._yielding = sync.version, monotonic()
        [status] = self.fetch_nodes_statuses(last)
        has_nothing_more = 0 < status.wal_position <= self.state_handler.last_operation()
        return not has_nothing_more and monotonic() - self._yielding[1] < _YIELD_S

    def _get_node_to_follow(self, cluster: Cluster) -> Leader | Member | None:
        """A stream starts at the beginning of a segment, so it would overwrite the diverged WAL."""
        if self.state_handler.name in _awaited():
            return None
        return super()._get_node_to_follow(cluster)


class KeepingPostgresql(patroni.postgresql.Postgresql):
    """A standby that has not yet learned that it is awaited cannot stream without its slot."""

    def start(self, *arguments: Any, **options: Any) -> bool | None:
        if not self.is_running():
            for slot in map(slot_name_from_member_name, _awaited()):
                shutil.rmtree(os.path.join(self.data_dir, "pg_replslot", slot), ignore_errors=True)
        return super().start(*arguments, **options)


class KeepingSlotsHandler(SlotsHandler):
    def _drop_incorrect_slots(self, cluster: Cluster, slots: dict[str, Any]) -> None:
        """Patroni then creates what remains in `slots`."""
        for slot in map(slot_name_from_member_name, _awaited()):
            slots.pop(slot, None)
        super()._drop_incorrect_slots(cluster, slots)


def _may_exist(path: str) -> bool:
    try:
        os.stat(path)
    except OSError as error:
        return not isinstance(error, FileNotFoundError)
    return True


def _awaited() -> set[str]:
    """See `awaited_members.py`. Unlike the server's settings, these are as recent as the leader."""
    parameters = (global_config.get("postgresql") or {}).get("parameters") or {}
    return set(filter(None, parameters.get("objstore.awaited_members", "").split(",")))


class VotingHa(ha.Ha):
    """The named candidate of a switchover needs the same votes as any other successor."""

    def is_failover_possible(
        self, *, cluster_lsn: int = 0, exclude_failover_candidate: bool = False
    ) -> bool:
        """The primary does not step down for a candidate that cannot get those votes."""
        request = self.cluster.failover
        is_named = request and request.candidate and request.leader == self.state_handler.name
        if is_named and self.quorum_commit_mode_is_active():
            statuses = self.fetch_nodes_statuses(self._voters())
            if sum(not one.failover_limitation() for one in statuses) <= self.cluster.sync.quorum:
                log.warning("Too few standbys can vote for a switchover")
                return False
        return super().is_failover_possible(
            cluster_lsn=cluster_lsn, exclude_failover_candidate=exclude_failover_candidate
        )

    def manual_failover_process_no_leader(self) -> bool | None:
        request = self.cluster.failover
        assert request is not None
        is_named = request.leader and request.candidate == self.state_handler.name
        needs_votes = is_named and self.quorum_commit_mode_is_active()
        if needs_votes and not self._is_healthiest_node(
            self._voters(), check_replication_lag=False
        ):
            log.warning("This candidate may lack commits, and declines the switchover")
            # A paused cluster holds no election, so its former primary takes over again.
            instead = request.leader if self.is_paused() else ""
            self.dcs.manual_failover("", instead, version=request.version)
            return False
        return super().manual_failover_process_no_leader()

    def _voters(self) -> list[Member]:
        return [one for one in self.cluster.members if self.cluster.sync.matches(one.name)]


# As PID 1, Patroni runs in a child of `multiprocessing`, which may import this module afresh.
if __name__ in ("__main__", "__mp_main__"):
    vars(patroni.postgresql).update(SyncHandler=RecheckingSyncHandler)
    vars(ha).update(QuorumStateResolver=CatchUpResolver)
    if __spec__:
        from objstore_core.base.outbound.verification import disable_strict_mode
        from objstore_site.failover.rollback_guard import RollbackGuard

        disable_strict_mode()  # the operator's own CA may have signed etcd's certificates
        vars(ha).update(Ha=type("GuardedHa", (RollbackGuard, VotingHa), {}))
    else:
        vars(ha).update(Ha=type("GuardedHa", (KeepingHa, VotingHa), {}), Rewind=KeepingRewind)
        vars(patroni.postgresql).update(
            Postgresql=KeepingPostgresql, SlotsHandler=KeepingSlotsHandler
        )
if __name__ == "__main__":
    del sys.argv[0]
    main()
