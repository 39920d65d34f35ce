"""One run of a store on this host: the start, the time in which it serves, and the stop.

Whatever ends this process also ends its children, and the next run has every acknowledged object.
"""

from __future__ import annotations

import errno
import importlib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.config import config as current_config
from objstore_core.base.io import strict_paths
from objstore_core.base.namespace import JOINED_FILE
from objstore_core.base.readiness_codes import NotReady, ReadinessCode
from objstore_core.base.tls import server_context
from objstore_site.embedded.servers import LocalServers
from objstore_site.home import (
    ballast,
    credentials,
    last_run,
    membership,
    minio_settings,
    remembered,
    run_files,
)
from objstore_site.home.directory import Home
from objstore_site.home.drives import (
    drive_paths,
    node_count,
    remembered_drives,
    validate_drives,
)
from objstore_site.hosts.durability import describe_service
from objstore_site.local import gateway_wait
from objstore_site.local.announcer import Announcer
from objstore_site.local.damage_watch import DamageWatch
from objstore_site.local.following import DiskFollower
from objstore_site.local.plan import NODES, Plan
from objstore_site.local.start import Start
from objstore_site.processes.ports import refuse_taken_ports
from objstore_site.processes.usable import refuse_unusable_settings, refuse_unusable_sftp
from objstore_site.running import forget_servers
from objstore_site.startup.execution import require_plan
from objstore_site.startup.facts import Facts, Invocation
from objstore_site.startup.gathering import gather
from objstore_site.startup.watching import Watcher
from objstore_site.supervision.child import Child
from objstore_site.supervision.supervisor import StopRequested, Supervisor
from objstore_site.supervision.terminal import Terminal
from objstore_site.system import marks
from objstore_site.system.complaint import RestartNeeded
from storage_nodes.node import one_drive

if TYPE_CHECKING:
    from objstore_site.failover.servers import ClusterServers

# Imported only for external servers: the runner needs no database driver otherwise.
_SAFETY = "objstore_site.processes.safety"
# In a cluster, the jobs that would make a gateway ready may have to run on this host.
BACKGROUND_AFTER_S = 20.0
ORPHANS_GRACE_S = 1.0


class Runner:
    """One run of one store."""

    def __init__(
        self,
        config: Config,
        terminal: Terminal,
        drives: Sequence[Path],
        cluster: ClusterServers | None = None,
        invocation: Invocation | None = None,
    ) -> None:
        self.config = config
        self.cluster = cluster
        self.drives = drives
        self.terminal = terminal
        self.home = Home(config.home)
        self.servers: LocalServers | ClusterServers | None = None
        self.plan: Plan | None = None
        self._invocation = replace(invocation or Invocation(), drives=tuple(drives))
        self._supervisor = Supervisor(config, terminal, is_in_cluster=cluster is not None)
        self.children = self._supervisor.children
        self._announcer = Announcer(terminal, self._supervisor.crashes)
        self._supervisor.after_restarts = self._announcer.poll
        self._follower: DiskFollower | None = None
        self._damage_watch: DamageWatch | None = None
        self._took_requests = False
        self.wants_restart = False

    def run(self, given: remembered.Remembered | None = None) -> None:
        """Start everything and stay until told to stop."""
        supervisor = self._supervisor
        supervisor.listen_to_signals()
        self._take_home(given)
        is_first_start = not strict_paths.exists(self.home.credentials)
        try:
            supervisor.is_interruptible = True
            watcher = Watcher(self.config)  # first, to notice a disk that is mounted meanwhile
            self._launch(self._prepare(), watcher, is_first_start=is_first_start)
            supervisor.is_interruptible = False
            ballast.refill(self.home.path)
            self._announcer.note_started()
            self._serve()
        except StopRequested:
            pass
        except RestartNeeded:
            self._took_requests = False  # the journal belongs to the recovery now
            self.wants_restart = True
        finally:
            supervisor.is_interruptible = False
            self._stop()
        self.wants_restart = self.wants_restart and not supervisor.stop_signals

    def _take_home(self, given: remembered.Remembered | None) -> None:
        self.home.prepare()
        self.home.lock()
        if ended := marks.end_marked(self.home.path, grace_s=ORPHANS_GRACE_S):
            self.terminal.say(f"Stopped processes left over from an earlier run: {len(ended)}.")
        run_files.discard_damaged(self.home.path)
        ballast.adopt(self.home.path, self.config.nodes.reserve_bytes)
        for topic in (
            notices.START,
            notices.WAITING,
            notices.CRASHES,
            notices.DELIVERY,
            *(() if self.cluster else (notices.RECOVERY,)),
        ):
            notices.post(self.home.path, topic, None)
        refuse_taken_ports(self.config)
        if given is not None:
            remembered.write(self.home.path, given)
        else:
            last_run.record(self.config)

    def _prepare(self) -> Facts:
        """Gather the facts, now under the lock, and carry out their plan."""
        self.terminal.say(f"Starting the store in {self.home.path}")
        facts = gather(self.config, self._invocation)
        for remark in require_plan(facts).remarks:
            self.terminal.say(remark)
        settings = remembered.read(self.home.path)
        start = Start(self.config, self._supervisor, self.cluster)
        try:
            facts = start.run(facts)
        finally:
            self.servers, self.plan = start.servers, start.plan
        self.terminal.note("database", "migrated; nodes, drives and access key registered")
        for notice in notices.read(self.home.path).values():
            self.terminal.complain(str(notice))
        has_changed = remembered.follow_cluster(settings)
        if minio_settings.apply(self._invocation.chosen_settings) or has_changed:
            self._plan_again()
        return facts

    def _launch(self, facts: Facts, watcher: Watcher, *, is_first_start: bool) -> None:
        assert self.plan is not None
        terminal = self.terminal
        self._follower = DiskFollower(self.config, self.plan, terminal, facts, watcher)
        self._damage_watch = DamageWatch(self.plan, terminal, facts)
        self._supervisor.launch(self.plan.nodes())
        terminal.note("nodes", f"{self.config.cluster.nodes} started")
        self._took_requests = True
        self._supervisor.launch(self.plan.doors(self._announcer.channel))
        background = self.plan.background()
        reason = self._wait_for_gateway(background)
        self._launch_background(background)
        started = "start on demand" if self.config.cluster.idle_s else "started"
        terminal.step("background", f"workers, console and metrics {started}")
        if reason and reason.code is ReadinessCode.DATABASE_OUTDATED:
            self._follower.started_outdated = True
            terminal.complain(reason.text)
        elif reason and reason.code in gateway_wait.NO_WRITES:
            terminal.complain(
                f"The store takes no writes: {reason.text}. `objstore status` names the drives."
            )
        else:
            self._summarize(is_first_start=is_first_start)

    def _wait_for_gateway(self, background: list[Child]) -> NotReady | None:
        def meanwhile(waited_s: float) -> None:
            self._open_cell_port()  # the gateway of a cell waits for it
            assert self._damage_watch is not None
            self._damage_watch.poll()
            if self.cluster and waited_s > BACKGROUND_AFTER_S:
                self._launch_background(background)

        return gateway_wait.wait(
            self.config, self._supervisor, meanwhile, is_in_cluster=self.cluster is not None
        )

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
            durability=f"{home.durability.read_text()}\n{describe_service(self.config)}",
            is_first_start=is_first_start,
        )
        if not paths and (shortage := home.lacks_room(self.config.nodes)):
            terminal.say(shortage)

    def _plan_again(self) -> None:
        """The stored settings have changed, and the fork server has loaded the old ones."""
        assert self.servers is not None
        assert self.plan is not None
        self.plan.fork_server.end()
        origins = current_config().s3.default_cors_origins
        if origins != self.config.s3.default_cors_origins:
            self.terminal.say(
                f"As in MinIO, buckets without CORS rules allow {', '.join(origins)}."
            )
        self.config = replace(current_config(), cluster=self.config.cluster)
        refuse_unusable_settings(self.config)
        refuse_unusable_sftp(self.config)
        self.plan = Plan(self.config, self.home, self.servers.addresses())
        self.plan.fork_server.begin()
        source = "cluster" if membership.read(self.home.path) else "database"
        self.terminal.step("settings", f"taken from the {source}")

    def _launch_background(self, waiting: list[Child]) -> None:
        assert self.plan is not None
        if not self.plan.is_direct:
            self.plan.fork_server.load_rest(wait=not self.config.cluster.idle_s)
        self._supervisor.launch(waiting)
        waiting.clear()

    def _serve(self) -> None:
        """Until told to stop. If the home's disk fails, a new start looks for another."""
        assert self._follower is not None
        assert self._damage_watch is not None
        try:
            while not self._supervisor.stop_signals:
                self._open_cell_port()
                self._damage_watch.poll()
                self._follower.refresh()
                self._follower.recover_if_outdated(self.cluster)
                self._stop_surplus_nodes()
                ballast.adopt(self.home.path, self.config.nodes.reserve_bytes)
                ballast.tend(self.home.path)
                self._supervisor.tick()
        except OSError as why:
            if why.errno != errno.EIO or self.cluster is not None:
                raise
            self.terminal.step("home", f"has failed ({why}); restarting")
            raise RestartNeeded from None

    def _stop_surplus_nodes(self) -> None:
        """After `objstore cluster consolidate`."""
        surplus = [child for child in self.children if child.stop_order == NODES][1:]
        if surplus and one_drive.is_marked(self.home.path):
            self._supervisor.stop(surplus)
            self.terminal.step("nodes", "reduced to one")

    def _open_cell_port(self) -> None:
        """Once a gateway has found that the store belongs to a namespace."""
        is_open = any(child.name == "cell" for child in self.children)
        if (
            not is_open
            and self.plan is not None
            and strict_paths.exists(self.home.run / JOINED_FILE)
        ):
            self._supervisor.launch([self.plan.cell_port()])
            self.terminal.step("cell", f"started on port {self.config.cell_port}")

    def _stop(self) -> None:
        """Doors, then work, the journal, nodes and the servers; a second Ctrl-C kills."""
        if had_children := bool(self.children):
            self.terminal.say("Stopping.")
        for helper in filter(None, (self._follower, self._damage_watch)):
            helper.cancel()
        ballast.release_if_needed(self.home.path)  # for the journal and the last checkpoint
        self._supervisor.withdraw_roles()
        for order in sorted({child.stop_order for child in self.children}):
            if order == NODES and self._took_requests and self._supervisor.stop_signals <= 1:
                with suppress(OSError):  # the home's disk may have failed
                    self._flush_journal()
            self._supervisor.stop([child for child in self.children if child.stop_order == order])
        if self.plan is not None:
            self.plan.fork_server.end()
        if self.servers is not None:
            with suppress(OSError):
                self.servers.stop()
                forget_servers(self.home.path)
        ballast.refill(self.home.path, leave_bytes=0, leave_inodes=0)
        # Nothing of ours may stay, whatever became of its parent.
        marks.end_marked(self.home.path, grace_s=ORPHANS_GRACE_S)
        if had_children:
            self.terminal.say("Stopped. The next start continues with the same data.")

    def _flush_journal(self) -> None:
        assert self.plan is not None
        flushing = self.plan.flushing()
        flushing.start()
        process = flushing.process
        self._supervisor.wait_for([flushing])
        if process is not None and process.poll() != 0:
            self.terminal.step("journal", f"may lack the last changes: {flushing.last_words()}")


def run(
    config: Config,
    terminal: Terminal,
    drive_arguments: Sequence[str] = (),
    given: remembered.Remembered | None = None,
    invocation: Invocation | None = None,
) -> bool:
    """Check what was given, then run. Returns whether the store wants to be started again."""
    drives = drive_paths(drive_arguments)
    facts = gather(config, replace(invocation or Invocation(), drives=tuple(drives)))
    require_plan(facts)  # a refusal comes before anything is written
    named = validate_drives(config.home, list(map(str, facts.invocation.drives)))
    layout = facts.corrected_layout
    if named or node_count(config) == 1 or (layout and (layout.named or layout.is_one_drive)):
        config = replace(config, cluster=replace(config.cluster, nodes=1))
    refuse_unusable_settings(config)
    refuse_unusable_sftp(config)
    server_context(config.tls)  # Reject an unusable certificate before anything starts.
    cluster = _cluster_servers(config)
    if config.database.url and cluster is None:
        importlib.import_module(_SAFETY).refuse_unsafe_database(config)
    if config.redis.url and cluster is None:
        importlib.import_module(_SAFETY).refuse_absent_redis(config)
    runner = Runner(config, terminal, drives, cluster, invocation)
    runner.run(given)
    return runner.wants_restart


def _cluster_servers(config: Config) -> ClusterServers | None:
    if membership.read(config.home) is None:
        return None
    # By name: a single store needs nothing of what it loads.
    servers = importlib.import_module("objstore_site.failover.servers")
    found: ClusterServers | None = servers.ClusterServers.of(config)
    return found
