"""The steps of a start that the runner takes itself. `prepare_store` takes the others."""

from __future__ import annotations

import time
from time import monotonic
from typing import TYPE_CHECKING

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded.servers import LocalServers
from objstore_site.home import credentials
from objstore_site.home.directory import Home
from objstore_site.home.drives import present_drives
from objstore_site.local.plan import Plan
from objstore_site.local.preparing import Preparation
from objstore_site.running import forget_servers, write_servers
from objstore_site.startup import database_files, layouts, repairs, small_files
from objstore_site.startup.channel import Failure, Request
from objstore_site.startup.execution import carry_out
from objstore_site.startup.facts import Facts, LiveCopy, Server
from objstore_site.startup.planning import Step
from objstore_site.supervision.supervisor import IDLE_LOOK_EVERY_S, LOOK_EVERY_S, Supervisor
from objstore_site.system.complaint import Complaint, RestartNeeded
from objstore_site.system.exit_codes import ExitCode

if TYPE_CHECKING:
    from objstore_site.failover.servers import ClusterServers

REPORT_EVERY_S = 10.0
PREPARATIONS_IN_A_CLUSTER = 10
# How long, and how often, the primary gets to confirm that an error is due to damage.
CONFIRM_WITHIN_S, UNCONFIRMED_ERRORS = 90.0, 8
# A check of all pages extends that time, but one that keeps failing must not do so for ever.
CHECK_WITHIN_S = 3600.0
# These replace or copy the data directory, so the child runs PostgreSQL itself meanwhile.
_RECOVERIES = {Step.REBUILD, Step.REPLACE_DAMAGED, Step.REPLACE_LIVE_COPY, Step.MERGE}
_ACTIVITIES = {Step.CHECK_PAGES: "checking", Step.CHECK_ROWS: "checking", Step.MIGRATE: "migrating"}
_NO_DRIVE = notices.Notice(
    "None of the store's drives is available, so it serves no requests.",
    "Mount them. If they are lost, run `objstore drive replace DRIVE` for each.",
    is_critical=True,
)


class _DatabaseLost(Complaint):
    """The database went away during a step."""


class Start:
    """Brings a locked home to the point where its nodes and gateways can run."""

    def __init__(
        self, config: Config, supervisor: Supervisor, cluster: ClusterServers | None
    ) -> None:
        self._config, self._home, self._cluster = config, Home(config.home), cluster
        self._supervisor, self._terminal = supervisor, supervisor.terminal
        self._preparation: Preparation | None = None
        self._are_servers_running = False
        self._unconfirmed_errors = 0
        self.servers: LocalServers | ClusterServers | None = None
        self.plan: Plan | None = None

    def run(self, facts: Facts) -> Facts:
        """Carry out the plan. In a cluster, begin again if a failover interrupts it."""
        if not facts.keys.are_on_drives:
            credentials.make_secret_key(self._config)
        try:
            for _ in range(PREPARATIONS_IN_A_CLUSTER - 1 if self._cluster else 0):
                try:
                    return carry_out(facts, self._take)
                except _DatabaseLost:
                    self._terminal.step("database", "was lost; waiting for it")
            return carry_out(facts, self._take)
        finally:
            self._end_child()

    def _take(self, step: Step, facts: Facts) -> Facts:
        match step:
            case Step.MARK_COPY:
                assert facts.home.copy is not None
                replace_durably(self._home.path / notices.COPY_FILE, str(facts.home.copy.original))
            case Step.RECORD_LAYOUT:
                return layouts.record(facts)
            case Step.RENEW_FILES:
                return small_files.renew(facts, self._terminal.complain)
            case Step.FETCH_KEYS:
                return self._fetch_keys(facts)
            case Step.REPAIR_FILES:
                repairs.repair(self._home, facts.present)
            case Step.MARK_LIVE_COPY:
                database_files.mark(self._home, LiveCopy.NEW)
            case Step.JOIN_CLUSTER:
                assert self._cluster is not None
                self._join_cluster(self._cluster)
            case Step.AWAIT_HOSTS:
                assert self._cluster is not None
                self._wait_for_hosts(self._cluster)
            case Step.START_SERVERS:
                self._start_servers()
            case Step.WAIT_FOR_DRIVE:
                self._wait_for_drive()
            case _ if step in _RECOVERIES:
                return self._recover(step, facts)
            case _:
                return self._delegate(step, facts)
        return facts

    def _fetch_keys(self, facts: Facts) -> Facts:
        file = self._config.console.secret_key_file
        loaded = damaged_files.read_text(file)
        facts = self._delegate(Step.FETCH_KEYS, facts)
        credentials.make_secret_key(self._config)
        if damaged_files.read_text(file) != loaded:  # the fork server has it in Django's settings
            self._end_child()
            self._process_plan().fork_server.end()
            self.plan = None
        return facts

    def _start_servers(self) -> None:
        if not self._are_servers_running:
            self._process_plan()  # the fork server loads meanwhile
            servers = self._servers()
            if isinstance(servers, LocalServers) and servers.postgres is not None:
                servers.postgres.data = self._home.database  # a recovery may have moved it
            servers.start()
            self._announce_servers()

    def _join_cluster(self, cluster: ClusterServers) -> None:
        """Start this host's share of the servers, and wait for the database without a limit."""
        supervisor = self._supervisor
        if self.servers is None:
            supervisor.servers = self._servers()
            cluster.start()
        if cluster.is_paused:
            self._offer_drives_to_recovery(cluster)
        report_at = monotonic() + REPORT_EVERY_S
        supervisor.restart_dead()
        while awaited := cluster.waiting_for():
            if monotonic() > report_at:
                report_at = monotonic() + REPORT_EVERY_S
                self._terminal.step("cluster", f"waiting for {awaited}")
            supervisor.sleep(0.2)
            supervisor.restart_dead()
        self._announce_servers()

    def _wait_for_hosts(self, cluster: ClusterServers) -> None:
        last, report_at = "", 0.0
        while awaited := cluster.waiting_for_hosts():
            if awaited != last or monotonic() > report_at:
                last, report_at = awaited, monotonic() + REPORT_EVERY_S
                self._terminal.step("cluster", f"waiting for {awaited}")
                notice = notices.Notice(f"This host is waiting for {awaited}.")
                notices.post(self._home.path, notices.WAITING, notice)
            self._supervisor.sleep(0.5)
            self._supervisor.restart_dead()
        notices.post(self._home.path, notices.WAITING, None)

    def _offer_drives_to_recovery(self, cluster: ClusterServers) -> None:
        """Ends with `RestartNeeded` when the recovery is over."""
        self._terminal.step("cluster", "paused until `objstore cluster recover` has finished")
        self._supervisor.launch(cluster.pause())
        while True:
            self._supervisor.restart_dead()
            cluster.merge.end_abandoned_pause()
            self._supervisor.sleep(LOOK_EVERY_S)

    def _announce_servers(self) -> None:
        self._supervisor.servers = servers = self._servers()
        self._are_servers_running = True
        write_servers(self._home.path, servers.addresses())
        self._terminal.note("servers", servers.described())

    def _wait_for_drive(self) -> None:
        self._end_child()
        notices.post(self._home.path, notices.RECOVERY, _NO_DRIVE)
        self._terminal.complain(str(_NO_DRIVE))
        while not present_drives(self._config):
            self._supervisor.restart_dead()
            time.sleep(IDLE_LOOK_EVERY_S)  # each probe's exit would end the supervisor's sleep
        raise RestartNeeded

    def _recover(self, step: Step, facts: Facts) -> Facts:
        self._terminal.step("database", "recovering it with the drives")
        self._end_child()
        servers = self._servers()
        assert isinstance(servers, LocalServers)
        self._supervisor.servers, self._are_servers_running = None, False
        forget_servers(self._home.path)
        if servers.postgres is not None:
            servers.postgres.stop()
        facts = self._delegate(step, facts)
        self._end_child()  # its caches describe the former database
        self._start_servers()
        return facts

    def _delegate(self, step: Step, facts: Facts) -> Facts:
        preparation = self._preparation or self._start_child()
        preparation.send(Request(step, facts))
        activity = "recovering" if step in _RECOVERIES else _ACTIVITIES.get(step, "preparing")
        answer = preparation.wait(activity, self._supervisor.restart_servers)
        if not isinstance(answer, Failure):
            return answer
        self._end_child()
        if answer.code is ExitCode.DATABASE_DAMAGED:
            if facts.database.server is not Server.CLUSTER:
                raise DatabaseDamaged(answer.message)
            self._wait_for_repair(answer.message)
            raise _DatabaseLost(f"The database cannot be prepared: {answer.message}")
        if step in _RECOVERIES:
            raise Complaint(answer.message)
        error = _DatabaseLost if answer.code is ExitCode.SERVER_UNAVAILABLE else Complaint
        raise error(f"The database cannot be prepared: {answer.message}")

    def _wait_for_repair(self, error: str) -> None:
        """The primary's agent leads the repair, and needs this host's servers for it."""
        assert self._cluster is not None
        if self._unconfirmed_errors == UNCONFIRMED_ERRORS:
            raise Complaint(f"The database cannot be prepared: {error}")
        self._unconfirmed_errors += 1
        self._terminal.step("database", f"may be damaged. {error}")
        began, last, report_at = monotonic(), "", 0.0
        until = began + CONFIRM_WITHIN_S
        while True:
            view, now = self._cluster.view(), monotonic()
            if view and view.is_primary_damaged:
                self._unconfirmed_errors = 0
                awaited = f"its repair on {view.primary}. {view.repair_advice}".strip()
            elif view and view.is_primary_checking and now < began + CHECK_WITHIN_S:
                until = max(until, now + REPORT_EVERY_S)  # the result takes a moment to arrive
                awaited = f"{view.primary} to finish checking its pages"
            elif now < until:
                awaited = "the primary to confirm the damage; otherwise this host tries again"
            else:
                return
            if awaited != last or now > report_at:
                last, report_at = awaited, now + REPORT_EVERY_S
                self._terminal.step("database", f"waiting for {awaited}")
            self._supervisor.sleep(LOOK_EVERY_S)
            self._supervisor.restart_dead()

    def _start_child(self) -> Preparation:
        plan = self._process_plan()
        self._preparation = Preparation(plan, self._terminal)
        plan.fork_server.load_servers(with_celery=not plan.is_direct)
        if not plan.is_direct and not strict_paths.exists(self._home.credentials):
            plan.fork_server.load_rest(wait=False)  # while the schema is created
        return self._preparation

    def _end_child(self) -> None:
        preparation, self._preparation = self._preparation, None
        if preparation is not None:
            preparation.close()

    def _servers(self) -> LocalServers | ClusterServers:
        if self.servers is None:
            self.servers = self._cluster or LocalServers.of(self._config, self._home)
            if self.servers.lack_programs():
                self._terminal.step("servers", "fetching PostgreSQL and Redis from conda-forge")
        return self.servers

    def _process_plan(self) -> Plan:
        if self.plan is None:
            self.plan = Plan(self._config, self._home, self._servers().addresses())
            self.plan.fork_server.begin()
            if not strict_paths.exists(self._home.credentials):  # initdb leaves time for more
                self.plan.fork_server.load_servers(with_celery=False)
        return self.plan
