"""Lets a running store follow its disks: one that is mounted late may be new, or have more data."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_core.base.readiness_codes import ReadinessCode
from objstore_site.home.drives import present_drives
from objstore_site.home.run_files import RunRecords
from objstore_site.local.plan import Plan
from objstore_site.local.preparing import Preparation
from objstore_site.processes.readiness import check_gateway
from objstore_site.startup.channel import Failure, Request
from objstore_site.startup.facts import Facts
from objstore_site.startup.planning import decide
from objstore_site.startup.watching import Watcher
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import RestartNeeded

if TYPE_CHECKING:
    from objstore_site.failover.servers import ClusterServers


class DiskFollower:
    """`facts` are those with which the start ended, and `watcher` is from before it."""

    def __init__(
        self, config: Config, plan: Plan, terminal: Terminal, facts: Facts, watcher: Watcher
    ) -> None:
        self._config, self._plan, self._terminal = config, plan, terminal
        self._at_start = replace(facts, home=replace(facts.home, is_running=True))
        self._watcher = watcher
        watcher.unfinished = decide(self._at_start)
        watcher.accept_current_state()
        self._refresh: Preparation | None = None
        self.started_outdated = False
        self._records = RunRecords(config.home)
        self._records.renew()

    def refresh(self) -> None:
        """Have a child carry out the plan again if disks or keys have changed. It never waits."""
        if self._refresh is None:
            if self._watcher.has_changed():
                self._records.renew()
                self._refresh = Preparation(self._plan, self._terminal)
                self._refresh.send(Request(None, self._at_start))
        elif (answer := self._refresh.poll()) is not None:
            self.cancel()
            if isinstance(answer, Failure):
                self._terminal.step("drives", f"could not be checked: {answer.message}")
            else:
                self._watcher.unfinished = decide(answer)

    def cancel(self) -> None:
        """End a refresh that is under way."""
        refresh, self._refresh = self._refresh, None
        if refresh is not None:
            refresh.close()

    def recover_if_outdated(self, cluster: ClusterServers | None) -> None:
        """A single host raises `RestartNeeded`, because its start does the recovery."""
        signal_file = self._config.home / "run" / notices.OUTDATED_FILE
        if not strict_paths.exists(signal_file):
            return
        if cluster is not None:
            if news := cluster.merge.follow(self._is_outdated):
                self._terminal.step("database", news)
            return
        signal_file.unlink()
        if self.started_outdated and set(present_drives(self._config)) <= {*self._at_start.present}:
            return  # another start would find the same
        if not self._at_start.home.is_cluster_member and self._is_outdated():
            self._terminal.step("database", "does not match the drives; restarting to recover")
            raise RestartNeeded

    def _is_outdated(self) -> bool:
        reason = check_gateway(self._config, timeout_s=10)
        return reason is not None and reason.code is ReadinessCode.DATABASE_OUTDATED
