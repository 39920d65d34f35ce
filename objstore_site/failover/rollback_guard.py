"""Keeps a member whose data directory has gone back in time from deciding who leads.

Patroni trusts the last primary and each voter, and would rewind the copy that has the lost commits.
This guard is for operators' own servers. A built-in cluster has `succession.py` and `stranded.py`.
"""

from __future__ import annotations

import logging
import shutil
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import Any

import psutil
from patroni.dcs import Leader, Member, slot_name_from_member_name
from patroni.ha import Ha
from patroni.postgresql.misc import PostgresqlState, parse_lsn

from objstore_core.base.io import strict_paths
from objstore_site.embedded import wal

log = logging.getLogger("patroni.ha")

# For a standby whose Patroni runs. It may be unable to answer until this member leads.
_WAIT_FOR_STANDBY_S = 60
# The operator creates this file in the data directory to end the wait for a member that is lost.
_OVERRIDE = "start_without_lost_member"
_WILL_ANSWER = (PostgresqlState.STARTING, PostgresqlState.RUNNING)
# A member's tag in Patroni, and its values. A restarted member has not streamed since its start.
_TAG = "objstore"
_RESTARTED, _OUTDATED, _OVERRIDDEN = "restarted", "outdated", "overridden"
_IS_OUTDATED = "this copy is outdated"


class RollbackGuard(Ha):
    """Checks the WAL before crash recovery, which ends a segment so that the copy seems ahead."""

    _waiting_since: float | None = None
    _condition = _RESTARTED

    @property
    def _override(self) -> Path:
        return Path(self.state_handler.data_dir, _OVERRIDE)

    def run_cycle(self) -> str:
        result = super().run_cycle()
        if self.state_handler.is_running():
            self._waiting_since = None
            with suppress(OSError):
                self._override.unlink()
                self._condition = _OVERRIDDEN
            if self.is_leader():
                self._condition = ""
        return result

    def get_effective_tags(self) -> dict[str, Any]:
        return super().get_effective_tags() | ({_TAG: self._condition} if self._condition else {})

    def follow(self, demote_reason: str, follow_reason: str, refresh: bool = True) -> str:
        if self._condition and self.state_handler.replication_state() == "streaming":
            self._condition = ""
        return super().follow(demote_reason, follow_reason, refresh)

    def _is_healthiest_node(
        self,
        members: Collection[Member],
        check_replication_lag: bool = True,
        leader: Leader | None = None,
    ) -> bool:
        # The votes come first, so that none is from a member that started after the check.
        if not super()._is_healthiest_node(members, check_replication_lag, leader):
            return False
        if must_yield := self._must_yield_to_last_primary():
            log.warning("Not promoting, because %s", self._wait_for(str(self.cluster.sync.leader)))
        return not must_yield

    def _must_yield_to_last_primary(self) -> bool:
        """A restarted voter may have lost commits, and Patroni ignores the last primary's WAL."""
        cluster, server = self.cluster, self.state_handler
        last = cluster.sync.leader
        if not last or last == server.name:
            return False
        others = [one for one in cluster.members if one.name != server.name and one.api_url]
        if any(one.name == last and one.tags.get(_TAG) == _OUTDATED for one in others):
            return False
        answers = {one.member.name: one for one in self.fetch_nodes_statuses(others)}
        conditions = {
            name: (one if one.reachable else one.member).tags.get(_TAG)
            for name, one in answers.items()
        }
        conditions[server.name] = self._condition
        among_voters = {conditions.get(name) for name in cluster.sync.voters}
        if _RESTARTED not in among_voters or _OVERRIDDEN in among_voters:
            return False
        position = answers[last].wal_position if last in answers else 0
        return not 0 < position <= server.last_operation()

    def recover(self) -> str:
        reason = self._reason_to_stay_down() or ""
        self._condition = _OUTDATED if reason.startswith(_IS_OUTDATED) else _RESTARTED
        if reason:
            self.watchdog.disable()
            # The others may be able to elect a successor meanwhile.
            if self.has_lock(False):
                self.release_leader_key_voluntarily()
            return f"not starting PostgreSQL, because {reason}"
        self._waiting_since = None
        return super().recover()

    def restart(self, restart_data: dict[str, Any], run_async: bool = False) -> tuple[bool, str]:
        """`patronictl restart` would start a stopped copy as a primary, without `recover`."""
        with self._async_executor:
            if action := self._async_executor.scheduled_action:
                return False, f"{action} already in progress"
            if not run_async:  # a scheduled restart runs in a cycle, which has just done this
                self.load_cluster_from_dcs()
            if not self._is_running():
                if reason := self._reason_to_stay_down(keeps_role=True):
                    return False, f"not starting PostgreSQL, because {reason}"
                self.state_handler.set_state(PostgresqlState.STOPPED)
            self._require_voters()
        return super().restart(restart_data, run_async)

    def _require_voters(self) -> None:
        """A Patroni that began before the server did would let it commit without a standby."""
        server, sync = self.state_handler, self.cluster.sync
        if server.config._server_parameters.get("synchronous_standby_names"):
            return
        if self.is_synchronous_mode() and not strict_paths.exists(
            Path(server.data_dir, "standby.signal")
        ):
            needed = len(sync.voters) - sync.quorum
            server.sync_handler.set_synchronous_standby_names(sync.voters, needed)

    def _is_running(self) -> bool:
        """Patroni counts a postmaster as running until it is reaped."""
        with suppress(psutil.NoSuchProcess):
            postmaster = self.state_handler.is_running()
            return bool(postmaster and postmaster.status() != psutil.STATUS_ZOMBIE)
        return False

    def _handle_crash_recovery(self) -> str | None:
        """A copy that ends before its timeline did can simply follow the primary.

        Recovery in single-user mode would make it diverge at a point that pg_rewind does not know.
        """
        data = Path(self.state_handler.data_dir)
        timeline, end = self._position(data)
        # If such a copy has diverged after all, Patroni rewinds it once it runs as a standby.
        if not timeline and not strict_paths.exists(data / "standby.signal"):
            timeline, end = self._end_of_last_checkpoint()
        history = self.cluster.history.lines if self.cluster.history else []
        if any(line[0] == timeline and line[1] > end for line in history):
            return None
        return super()._handle_crash_recovery()

    def _reason_to_stay_down(self, *, keeps_role: bool = False) -> str | None:
        cluster, server = self.cluster, self.state_handler
        data = Path(server.data_dir)
        is_standby = strict_paths.exists(data / "standby.signal")
        last_leader = cluster.sync.leader if cluster.is_unlocked() else cluster.leader_name
        starts_as_primary = keeps_role and not is_standby
        if starts_as_primary and not cluster.is_unlocked() and last_leader != server.name:
            return f"it would be a second primary beside {last_leader}"
        is_trusted = last_leader == server.name or starts_as_primary
        # A rewind or a clone leaves `backup_label`, and gets `standby.signal` only at its start.
        if (is_standby or strict_paths.exists(data / "backup_label")) and not is_trusted:
            return self._reason_not_to_vote(data) if is_standby else None
        exact = self._position(data)
        timeline, end = exact if exact != wal.UNKNOWN else self._end_of_last_checkpoint()
        latest = max(cluster.timeline, 1)
        if timeline < latest and is_trusted:
            return _outdated(f"the cluster has reached timeline {latest}")
        # `check_timeline` keeps a copy of an earlier timeline from winning an election.
        if timeline < latest:
            return None

        def lacks(lsn: int) -> bool:
            """A standby may lack WAL of its own timeline, since it needs votes to be promoted."""
            if is_standby or lsn <= end:
                return False
            return exact == wal.UNKNOWN or not wal.has_unfinished_record(data, timeline, end, lsn)

        # The leader records its flushed position in every cycle, before it records a new timeline.
        if timeline == latest and lacks(cluster.status.last_lsn):
            return _outdated("it lacks WAL that the last primary had written")
        return self._ask_standbys(timeline, lacks)

    def _ask_standbys(self, timeline: int, lacks: Callable[[int], bool]) -> str | None:
        cluster, server = self.cluster, self.state_handler
        others = [one for one in cluster.members if one.name != server.name and one.api_url]
        answers = [one for one in self.fetch_nodes_statuses(others) if one.reachable]
        for one in answers:
            theirs = one.timeline or timeline
            if theirs > timeline or (theirs == timeline and lacks(one.wal_position)):
                return _outdated(f"it lacks WAL that {one.member.name} has")
        silent = set(cluster.sync.voters) - {server.name, *(one.member.name for one in answers)}
        if len(cluster.sync.voters) - len(silent) > cluster.sync.quorum or not silent:
            return None
        # Patroni asks again after crash recovery, which the wait has preceded.
        if self._crash_recovery_started or strict_paths.exists(self._override):
            return None
        states = {one.name: one.state for one in others}
        # The copy of any other is missing, outdated or does not start.
        if away := sorted(one for one in silent if states.get(one) in (None, *_WILL_ANSWER)):
            return self._wait_for(" and ".join(away))
        self._waiting_since = self._waiting_since or monotonic()
        is_waiting = monotonic() - self._waiting_since < _WAIT_FOR_STANDBY_S
        return f"it has no position from {' and '.join(sorted(silent))} yet" if is_waiting else None

    def _reason_not_to_vote(self, data: Path) -> str | None:
        """A standby that has lost commits which it confirmed would vote for one that lags."""
        cluster, name = self.cluster, self.state_handler.name
        if name not in cluster.sync.voters or strict_paths.exists(self._override):
            return None
        # A lease can outlast its holder.
        leaders = [cluster.leader.member] if cluster.leader else []
        if any(one.in_recovery is False for one in self.fetch_nodes_statuses(leaders)):
            return None
        timeline, end = self._position(data)
        lsn = (cluster.status.slots or {}).get(slot_name_from_member_name(name), 0)
        if timeline and lsn > end and not wal.has_unfinished_record(data, timeline, end, lsn):
            return f"{_IS_OUTDATED}, and {self._wait_for(str(cluster.sync.leader))}"
        return None

    def _wait_for(self, members: str) -> str:
        return (
            f"only {members} may have the last commits. Start that member or, if it is lost for"
            f" good, run `touch {self._override}`."
        )

    def _position(self, data: Path) -> tuple[int, int]:
        program = shutil.which(self.state_handler.pgcommand("pg_waldump"))
        segment_bytes = self.state_handler.controldata().get("Bytes per WAL segment")
        if not program or segment_bytes != str(wal.SEGMENT_BYTES):
            return wal.UNKNOWN
        return wal.last_record_end(Path(program).parent, data)

    def _end_of_last_checkpoint(self) -> tuple[int, int]:
        """A lower bound that is exact after a clean shutdown. A crashed copy seems outdated."""
        log.warning(
            "Only the WAL up to the last checkpoint counts, because reading the rest needs "
            "pg_waldump of PostgreSQL 15 or later and segments of 16 MB"
        )
        control = self.state_handler.controldata()
        timeline = int(control.get("Latest checkpoint's TimeLineID", 0))
        start = parse_lsn(control.get("Latest checkpoint location", "0/0"))
        segment_bytes = int(control.get("Bytes per WAL segment", wal.SEGMENT_BYTES))
        return timeline, wal.checkpoint_end(start, segment_bytes)


def _outdated(evidence: str) -> str:
    return f"{_IS_OUTDATED}: {evidence}. It starts once another member is the primary."
