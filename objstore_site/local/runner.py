"""Starting a whole store, keeping it running, stopping it.

Here: the order of things. Not here: what each process is (plan.py), the servers (servers.py).

Promise: whatever ends this process, its children end too; the next run carries on with every
acknowledged object.
"""

from __future__ import annotations

import errno
import importlib
import os
import re
import select
import signal
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from time import monotonic
from types import FrameType
from typing import TYPE_CHECKING

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.config import config as current_config
from objstore_core.base.errors import OutdatedDatabase
from objstore_core.base.namespace import ISOLATED, JOINED_FILE
from objstore_core.base.tls import server_context
from objstore_site.embedded.servers import LocalServers
from objstore_site.home import credentials, last_run, membership, remembered
from objstore_site.home.directory import Home
from objstore_site.home.drives import all_drives, node_count, remembered_drives, validate_drives
from objstore_site.hosts.durability import describe_service
from objstore_site.local.disks import Disks, refuse_unsafe_start
from objstore_site.local.plan import NODES, Plan
from objstore_site.local.preparing import Preparation
from objstore_site.processes.ports import refuse_taken_ports
from objstore_site.processes.readiness import probe_gateway
from objstore_site.processes.usable import refuse_unusable_settings, refuse_unusable_sftp
from objstore_site.running import forget_servers, write_servers
from objstore_site.supervision import adoption
from objstore_site.supervision.child import Child, shorten
from objstore_site.supervision.on_demand import AvailableRoles
from objstore_site.supervision.terminal import Terminal
from objstore_site.system import marks
from objstore_site.system.complaint import Complaint, RestartNeeded
from storage_nodes.node import one_drive

if TYPE_CHECKING:
    from objstore_site.failover.servers import ClusterServers

# Imported only for external servers: the runner needs no database driver otherwise.
_SAFETY = "objstore_site.processes.safety"
READY_WITHIN_S = 180.0
# In a cluster, the jobs that would make a gateway ready may have to run on this host.
BACKGROUND_AFTER_S = 20.0
REPORT_EVERY_S = 10.0
# A single store that still has too few drives for writes by then runs without them.
DEGRADED_AFTER_S = 10.0
_TOO_FEW_DRIVES = re.compile(r"drives? (active|reachable)")
PREPARATIONS_IN_A_CLUSTER = 10
_LOST_DATABASE = re.compile(
    r"database is unreachable|read-only transaction|connection", re.IGNORECASE
)
# A process that dies this often before the store is ready will not get better by itself.
DEATHS_BEFORE_READY = 3
ORPHANS_GRACE_S = 1.0
STOP_WITHIN_S = 30.0
LOOK_EVERY_S = 0.5
# A single store hears of exits and demand at once, and polls only for logs and a namespace.
IDLE_LOOK_EVERY_S = 2.0


class StopRequested(BaseException):
    """SIGINT or SIGTERM came while something was waited for."""


class Runner:
    """One run of one store."""

    def __init__(
        self,
        config: Config,
        terminal: Terminal,
        drives: Sequence[Path],
        cluster: ClusterServers | None = None,
    ) -> None:
        self.config = config
        self.cluster = cluster
        self.drives = drives
        self.terminal = terminal
        self.home = Home(config.home)
        self.servers: LocalServers | ClusterServers | None = None
        self.plan: Plan | None = None
        self.children: list[Child] = []
        self._roles = AvailableRoles()
        self._preparation: Preparation | None = None
        self._disks: Disks | None = None
        self._started_outdated = False
        self._stops = 0
        self._interruptible = False
        self._wakeup = -1
        self._took_requests = False
        self.wants_restart = False

    def run(self, given: remembered.Remembered | None = None) -> None:
        """Start everything and stay until told to stop."""
        self._listen_to_signals()
        self.home.prepare()
        self.home.lock()
        self._end_orphans()
        notices.post(self.home.path, notices.START, None)
        refuse_taken_ports(self.config)
        if given is not None:
            remembered.write(self.home.path, given)
        else:
            last_run.record(self.config)
        try:
            self._interruptible = True
            self._start()
            self._interruptible = False
            self._supervise_until_home_fails()
        except StopRequested:
            pass
        except RestartNeeded:
            self._took_requests = False  # the journal belongs to the recovery now
            self.wants_restart = True
        finally:
            self._interruptible = False
            self._stop()
        self.wants_restart = self.wants_restart and not self._stops

    def _start(self) -> None:
        terminal, home = self.terminal, self.home
        terminal.say(f"Starting the store in {home.path}")
        is_first_start = not home.credentials.exists()
        self._disks = disks = Disks(self.config, self.drives, terminal)
        disks.prepare()
        self.servers = self.cluster or LocalServers.of(self.config, home)
        if self.servers.lack_programs():
            terminal.step("servers", "fetching PostgreSQL and Redis from conda-forge")
        credentials.make_secret_key(self.config)
        if self.cluster is not None:
            self._join_cluster(self.cluster)
        self.plan = plan = Plan(self.config, home, self.servers.addresses())
        plan.fork_server.begin()  # it loads meanwhile
        if is_first_start:  # initdb leaves time for more
            plan.fork_server.load_servers(with_celery=False)
        self._preparation = preparation = Preparation(
            config=self.config,
            plan=plan,
            drives=self.drives,
            terminal=terminal,
            keep_servers=partial(self._failing_softly, self.servers.start_again),
        )
        if isinstance(self.servers, LocalServers):
            preparation.start_servers(self.servers)
        write_servers(home.path, self.servers.addresses())
        terminal.step("servers", self.servers.described())
        settings = remembered.read(home.path)
        self._prepare_database(preparation)
        if remembered.follow_cluster(settings):
            preparation.plan = plan = self._plan_again(plan)
        disks.require_a_drive(self._restart_the_dead)
        disks.watcher.accept_current_state()
        self._launch(plan.nodes())
        terminal.step("nodes", f"{self.config.cluster.nodes} started")
        self._took_requests = True
        self._launch(plan.doors())
        background = plan.background()
        refusal = self._wait_until_ready(background)
        self._launch_background(background)
        started = "start on demand" if self.config.cluster.idle_s else "started"
        terminal.step("background", f"workers, console and metrics {started}")
        self._started_outdated = OutdatedDatabase().message in refusal
        if refusal:
            terminal.complain(refusal)
        else:
            self._summarize(is_first_start=is_first_start)

    def _summarize(self, *, is_first_start: bool) -> None:
        assert self.servers is not None
        terminal, home = self.terminal, self.home
        if membership.has_joined(home.path):
            terminal.say(f"This host is ready, with S3 at {credentials.endpoint(self.config)}.")
            terminal.say(describe_service(self.config))
            return
        found = credentials.read(home.credentials)
        paths = remembered_drives(home.path)
        terminal.summary(
            self.config,
            found,
            servers=self.servers.described(),
            drives=all_drives(home.path) if one_drive.is_marked(home.path) else paths,
            durability=f"{home.durability.read_text()}\n{describe_service(self.config)}",
            is_first_start=is_first_start,
        )
        if not paths and (shortage := home.lacks_room(self.config.nodes)):
            terminal.say(shortage)

    def _plan_again(self, former: Plan) -> Plan:
        """The cluster's settings have changed, and the fork server has loaded the old ones."""
        assert self.servers is not None
        former.fork_server.end()
        self.config = replace(current_config(), cluster=self.config.cluster)
        refuse_unusable_settings(self.config)
        refuse_unusable_sftp(self.config)
        self.plan = Plan(self.config, self.home, self.servers.addresses())
        self.plan.fork_server.begin()
        self.terminal.step("settings", "taken from the cluster")
        return self.plan

    def _join_cluster(self, cluster: ClusterServers) -> None:
        """Start this host's share of the servers, and wait for the database without a limit."""
        cluster.start()
        if cluster.is_paused:
            self._pause(cluster)
        self._wait_for_database(cluster)

    def _pause(self, cluster: ClusterServers) -> None:
        """Offer the drives to a recovery. Ends with `RestartNeeded` when that is over."""
        self.terminal.step("cluster", "paused until `objstore cluster recover` has finished")
        self._launch(cluster.pause())
        while True:
            self._restart_the_dead()
            cluster.merge.end_abandoned_pause()
            self._sleep(LOOK_EVERY_S)

    def _wait_for_database(self, cluster: ClusterServers) -> None:
        report_at = monotonic() + REPORT_EVERY_S
        while True:
            self._restart_the_dead()
            if not (awaited := cluster.waiting_for()):
                return
            if monotonic() > report_at:
                report_at = monotonic() + REPORT_EVERY_S
                self.terminal.step("cluster", f"waiting for {awaited}")
            self._sleep(0.2)

    def _end_orphans(self) -> None:
        ended = marks.end_marked(self.home.path, grace_s=ORPHANS_GRACE_S)
        if ended:
            self.terminal.say(f"Stopped processes left over from an earlier run: {len(ended)}.")

    def _launch(self, children: list[Child]) -> None:
        for child in children:
            self.children.append(child)
            child.launch()
        self._roles.update(self.config, self.children)

    def _launch_background(self, waiting: list[Child]) -> None:
        assert self.plan is not None
        if not self.plan.is_direct:
            self.plan.fork_server.load_rest(wait=not self.config.cluster.idle_s)
        self._launch(waiting)
        waiting.clear()

    def _prepare_database(self, preparation: Preparation) -> None:
        """A migration that a failover ends is begun again."""
        own = self.servers if isinstance(self.servers, LocalServers) else None
        for attempts_left in reversed(range(PREPARATIONS_IN_A_CLUSTER if self.cluster else 1)):
            if not (failure := preparation.prepare(own)):
                break
            if not (attempts_left and self.cluster and _LOST_DATABASE.search(failure)):
                raise Complaint(f"The database cannot be prepared: {failure}")
            self._wait_for_database(self.cluster)
        self.terminal.step("database", "migrated; nodes, drives and access key registered")
        for notice in notices.read(self.home.path).values():
            self.terminal.complain(str(notice))

    def _wait_until_ready(self, background: list[Child]) -> str:
        """A host of a cluster waits for the others without a limit, and may start `background`.

        Returns why the gateway refuses requests, if only an operator can end that.
        """
        deadline = monotonic() + READY_WITHIN_S
        said = 0
        while reason := _unready(self.config, timeout_s=6 if self.cluster else 10):
            if OutdatedDatabase().message in reason:
                # Alerts need the background processes, and a cluster is reconciled while it runs.
                self.terminal.step("gateway", "refuses requests")
                return reason
            if ISOLATED in reason:
                # The directory may stay unreachable for long.
                self.terminal.step("gateway", "refuses requests until it reaches the directory")
                return ""
            self._open_cell_port()  # the gateway of a cell waits for it
            self._restart_the_dead()
            self._give_up_on_the_hopeless()
            is_late = monotonic() - deadline + READY_WITHIN_S > DEGRADED_AFTER_S
            if self.cluster is None and is_late and _TOO_FEW_DRIVES.search(reason):
                self.terminal.step("gateway", "serves what it can read")
                return f"The store takes no writes: {reason}. `objstore status` names the drives."
            if self.cluster is None and monotonic() > deadline:
                raise Complaint(f"The gateway did not become ready: {reason}.")
            if self.cluster and monotonic() - deadline + READY_WITHIN_S > BACKGROUND_AFTER_S:
                self._launch_background(background)
            waited = int(monotonic() - deadline + READY_WITHIN_S) // 5
            if waited > said:
                said = waited
                self.terminal.step("gateway", f"not ready yet: {reason}")
            self._sleep(0.1)
        self.terminal.step("gateway", "ready")
        return ""

    def _give_up_on_the_hopeless(self) -> None:
        for child in self.children:
            if child.deaths and self.cluster and _lost_the_database(child):
                child.deaths = 1
            # Without its cell port, a store serves like a cell that is cut off.
            if child.deaths >= DEATHS_BEFORE_READY and child.name != "cell":
                raise Complaint(f"{child.name} keeps exiting. Last output: {child.last_words()}")

    def _supervise_until_home_fails(self) -> None:
        """A new start makes the home again on another disk, or says why it cannot."""
        try:
            self._supervise()
        except OSError as why:
            if why.errno != errno.EIO or self.cluster is not None:
                raise
            self.terminal.step("home", f"has failed ({why}); restarting")
            raise RestartNeeded from None

    def _supervise(self) -> None:
        while not self._stops:
            self._open_cell_port()
            self._follow_disks()
            self._stop_surplus_nodes()
            with adoption.reaping_orphan():
                self._restart_the_dead()
            for child in self.children:
                child.shorten_log()
                for pid in child.lost_workers():
                    self.terminal.step(child.name, f"worker {pid} died; restarting")
            for name in ("postgresql", "redis"):
                shorten(self.home.logs / f"{name}.log")
            must_poll = self.cluster or any(child.start_again_at for child in self.children)
            watched = [one for child in self.children for one in child.descriptors()]
            self._sleep(LOOK_EVERY_S if must_poll else IDLE_LOOK_EVERY_S, watched)

    def _follow_disks(self) -> None:
        """A disk that is mounted late may be new, or have newer data than the database."""
        if self._preparation is None or self._disks is None:
            return
        self._preparation.refresh_if(self._disks.watcher.has_changed)
        signal_file = self.home.run / notices.OUTDATED_FILE
        if self.cluster is not None:
            if signal_file.exists() and (news := self.cluster.merge.follow(self._is_outdated)):
                self.terminal.step("database", news)
            return
        if not signal_file.exists():
            return
        signal_file.unlink()
        if self._started_outdated and not self._disks.has_new_drives():
            return  # another start would find the same
        is_single = membership.read(self.home.path) is None
        if is_single and self._is_outdated():
            self.terminal.step("database", "is older than the drives; restarting to recover")
            raise RestartNeeded

    def _stop_surplus_nodes(self) -> None:
        """After `objstore cluster consolidate`."""
        surplus = [child for child in self.children if child.stop_order == NODES][1:]
        if surplus and one_drive.is_marked(self.home.path):
            for child in surplus:
                self.children.remove(child)
                child.ask_to_stop()
            self._finish(surplus)
            self.terminal.step("nodes", "reduced to one")

    def _is_outdated(self) -> bool:
        return OutdatedDatabase().message in _unready(self.config, timeout_s=10)

    def _open_cell_port(self) -> None:
        """Once a gateway has found that the store belongs to a namespace."""
        is_open = any(child.name == "cell" for child in self.children)
        if not is_open and self.plan is not None and (self.home.run / JOINED_FILE).exists():
            self._launch([self.plan.cell_port()])
            self.terminal.step("cell", f"started on port {self.config.cell_port}")

    def _restart_the_dead(self) -> None:
        for child in self.children:
            how = child.death()
            if how is not None:
                wait = child.start_again_at - monotonic()
                self.terminal.step(child.name, f"died ({how}); restarting in {wait:.1f} s")
            if child.is_due():
                child.start()
                if child.deaths:
                    self.terminal.step(child.name, "restarted")
        self._roles.update(self.config, self.children)
        assert self.servers is not None
        for name in self._failing_softly(self.servers.start_again):
            self.terminal.step(name, "died; restarted")

    def _failing_softly(self, start_again: Callable[[], list[str]]) -> list[str]:
        """A server that will not start now is tried again at the next look."""
        try:
            return start_again()
        except (RuntimeError, OSError) as why:
            if isinstance(why, OSError) and why.errno == errno.EIO and self.cluster is None:
                raise
            self.terminal.step("servers", f"cannot be restarted yet: {why}")
            self._sleep(2.0)
            return []

    def _stop(self) -> None:
        """Doors, then work, the journal, nodes and the servers; a second Ctrl-C kills."""
        if self.children:
            self.terminal.say("Stopping.")
        if self._preparation is not None:
            self._preparation.cancel()
        self._roles.update(self.config, ())
        for order in sorted({child.stop_order for child in self.children}):
            group = [child for child in self.children if child.stop_order == order]
            if order == NODES and self._took_requests and self._stops <= 1:
                with suppress(OSError):  # the home's disk may have failed
                    self._flush_journal()
            for child in group:
                child.ask_to_stop()
            self._finish(group)
        if self.plan is not None:
            self.plan.fork_server.end()
        if self.servers is not None:
            with suppress(OSError):
                self.servers.stop()
                forget_servers(self.home.path)
        # Nothing of ours may stay, whatever became of its parent.
        marks.end_marked(self.home.path, grace_s=ORPHANS_GRACE_S)
        if self.children:
            self.terminal.say("Stopped. The next start continues with the same data.")

    def _flush_journal(self) -> None:
        assert self.plan is not None
        flushing = self.plan.flushing()
        flushing.start()
        process = flushing.process
        self._finish([flushing])
        if process is not None and process.poll() != 0:
            self.terminal.step("journal", f"may lack the last changes: {flushing.last_words()}")

    def _finish(self, group: list[Child]) -> None:
        deadline = monotonic() + STOP_WITHIN_S
        while any(child.process and child.process.poll() is None for child in group):
            if monotonic() > deadline or self._stops > 1:
                break
            self._sleep(0.05)
        for child in group:
            if not child.finish(within_s=0):
                self.terminal.step(child.name, "did not stop in time and was killed")

    def _listen_to_signals(self) -> None:
        reading, writing = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        self._wakeup = reading
        signal.set_wakeup_fd(writing, warn_on_full_buffer=False)
        for one in (signal.SIGINT, signal.SIGTERM):
            signal.signal(one, self._on_stop)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as under nohup
            signal.signal(signal.SIGHUP, self._on_stop)
        # Its handler does nothing; its arrival ends a sleep.
        signal.signal(signal.SIGCHLD, lambda signum, frame: None)

    def _on_stop(self, signum: int, frame: FrameType | None) -> None:
        self._stops += 1
        if self._interruptible:
            self._interruptible = False
            raise StopRequested

    def _sleep(self, seconds: float, watched: Sequence[socket.socket] = ()) -> None:
        """Until the time is over, a signal comes, a child dies or a socket is readable."""
        descriptors = [self._wakeup, *(one.fileno() for one in watched)]
        if self._wakeup in select.select(descriptors, [], [], seconds)[0]:
            os.read(self._wakeup, 4096)


def run(
    config: Config,
    terminal: Terminal,
    drive_arguments: Sequence[str] = (),
    given: remembered.Remembered | None = None,
) -> bool:
    """Check what was given, then run. Returns whether the store wants to be started again."""
    drives = validate_drives(config.home, drive_arguments)
    refuse_unsafe_start(config, drives)
    if drives or node_count(config) == 1:
        config = replace(config, cluster=replace(config.cluster, nodes=1))
    refuse_unusable_settings(config)
    refuse_unusable_sftp(config)
    server_context(config.tls)  # Reject an unusable certificate before anything starts.
    cluster = _cluster_servers(config)
    if config.database.url and cluster is None:
        importlib.import_module(_SAFETY).refuse_unsafe_database(config)
    if config.redis.url and cluster is None:
        importlib.import_module(_SAFETY).refuse_absent_redis(config)
    runner = Runner(config, terminal, drives, cluster)
    runner.run(given)
    return runner.wants_restart


def _cluster_servers(config: Config) -> ClusterServers | None:
    if membership.read(config.home) is None:
        return None
    # By name: a single store needs nothing of what it loads.
    servers = importlib.import_module("objstore_site.failover.servers")
    found: ClusterServers | None = servers.ClusterServers.of(config)
    return found


def _lost_the_database(child: Child) -> bool:
    return _LOST_DATABASE.search(child.last_words()) is not None


def _unready(config: Config, timeout_s: float) -> str:
    """What the gateway says it lacks; empty when it can serve."""
    status, reason = probe_gateway(config, timeout_s)
    return "" if status == 200 else reason.strip()
