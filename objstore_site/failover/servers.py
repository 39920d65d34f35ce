"""The servers of a host in a cluster, started and stopped as the roster says."""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from time import monotonic

import psycopg
import yaml

from objstore_core.base.config import Config, environment
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import EmbeddedPostgres, is_alive
from objstore_site.embedded.redis import EmbeddedRedis
from objstore_site.embedded.servers import LocalServers, max_connections
from objstore_site.failover import (
    certificates,
    clones,
    damage_mark,
    data_directory,
    etcd_stop,
    etcd_versions,
    founding,
    members,
    rotation,
    strictness,
)
from objstore_site.failover.former_copy import FormerCopy
from objstore_site.failover.merge_trigger import MergeTrigger
from objstore_site.failover.program import Program
from objstore_site.failover.reports import View, read_view, view_file
from objstore_site.failover.roster import Host, Role, Roster
from objstore_site.failover.site import Site, replace_quickly
from objstore_site.home import database_path
from objstore_site.home.membership import POSTGRES_PORT, REDIS_PORT
from objstore_site.running import Servers, write_servers
from objstore_site.supervision.child import Child
from objstore_site.supervision.interpreter import Interpreter
from objstore_site.system import privileges
from objstore_site.system.complaint import Complaint, RestartNeeded
from objstore_site.system.installation import REPOSITORY
from objstore_site.system.marks import MARK

_STOP_WITHIN_S, _ASK_AGAIN_S = 60.0, 60.0
_ETCD_ATTEMPTS = 3
_NO_DAMAGE = re.compile("no space left|quota|bind: |permission denied|read-only|no such host")


class ClusterServers:
    """Used by the runner in place of `LocalServers`."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.merge = MergeTrigger(site)
        self._own_redis_url = site.config.redis.url if site.has_own_redis else ""
        self._roster = site.stored_roster()
        self._began_in = (self._roster.epoch, self._roster.recovering)
        self._children: dict[str, Child] = {}
        # Without high availability, the first host runs both servers as a single store does.
        self._plain: LocalServers | None = None
        self._redis: EmbeddedRedis | None = None
        self._etcd_data: Path | None = None
        self._patroni_text = ""
        self._configured_for: tuple[Roster, bool] | None = None
        self._needs_reload = False
        self._patroni_voters: set[str] = set()
        self._announced: Servers | None = None
        self._former: FormerCopy | None = None
        self._ask_again_at, self._was_unheard = monotonic() + _ASK_AGAIN_S, False

    @classmethod
    def of(cls, config: Config) -> ClusterServers | None:
        """None unless this host belongs to a cluster and uses its embedded database."""
        site = Site.of(config)
        if site is None or not site.membership.uses_cluster_database(config.database.url):
            return None
        return cls(site)

    @property
    def is_paused(self) -> bool:
        return bool(self._roster.recovering)

    def lack_programs(self) -> bool:
        if self._roster.is_ha:
            return not (programs.are_fetched() and programs.is_etcd_fetched())
        return self._roster.anchor == self.site.name and not programs.are_fetched()

    def start(self) -> None:
        """Start the agent. `start_again` starts the servers once it has heard from the others."""
        site = self.site
        self._refuse_if_removed()
        self._refuse_taken_ports()
        site.directory.mkdir(mode=0o711, exist_ok=True)
        view_file(site.config.home).unlink(missing_ok=True)
        site.paused_file.unlink(missing_ok=True)
        replace_quickly(site.hosts_file, site.database_hosts(self._roster).encode())
        site.store_roster(self._roster)
        self._former = FormerCopy(site, self._roster, self._python())
        self._launch_agent()

    def _launch_agent(self) -> None:
        log = self.site.home.logs / "agent.log"
        self._launch(Child("agent", ["objstore_site.failover"], self._python(), log, 0))

    def pause(self) -> list[Child]:
        """Say that the store is stopped. Returns what offers the drives to a rebuild."""
        if self._former is not None:
            self._former.note_pause()
        self.site.paused_file.touch()
        if self._roster.recovering == self.site.name:
            return []
        command, log = ["objstore_site.manage", "rebuild", "--serve"], self.site.home.logs
        return [Child("rebuild", command, self._python(), log / "rebuild.log", 0)]

    def _python(self) -> Interpreter:
        # The child starts in another directory, where the default home would be another one.
        home = str(self.site.config.home)
        marked = environment({"OBJSTORE_HOME": home, MARK: home})
        if not self._own_redis_url:  # it may hold a password that has since been rotated
            marked.pop("REDIS_URL", None)
        return Interpreter(environment=marked, directory=REPOSITORY)

    def start_again(self) -> list[str]:
        """Follow the roster, and restart what died. Returns the names of what was restarted."""
        self._follow_rotation()
        restarted = []
        for child in self._children.values():
            child.shorten_log()
            child.death()
            if child.is_due():
                self._start(child)
                restarted.append(child.name)
        view = read_view(self.site.config.home)
        if view is None:
            return restarted
        self._roster = view.roster
        self._refuse_if_removed()
        if (view.roster.epoch, view.roster.recovering) != self._began_in:
            if view.roster.recovering and "patroni" in self._children:
                # The hosts may take longer to stop than the lease lasts, and none may be promoted
                # meanwhile. It is killed, because in an orderly stop it would release the lease.
                self._children.pop("patroni").finish(within_s=0)
            raise RestartNeeded
        if not self.is_paused:
            restarted += self._follow(view)
            if self._announced != self.addresses():
                write_servers(self.site.config.home, self.addresses())
                self._announced = self.addresses()
        return restarted

    def stop(self) -> None:
        """Patroni first, which hands the primary's role over while etcd still has this vote."""
        if self._former is not None:
            self._former.stop()
        self._stop_database()
        self._stop_redis()
        if self._plain is not None:
            self._plain.stop()
        self._stop_etcd()
        self._end("agent")
        view_file(self.site.config.home).unlink(missing_ok=True)

    def addresses(self) -> Servers:
        return Servers(
            database_url=self.site.database_url(self._roster),
            redis_url=self._own_redis_url or self.site.relay_url,
            database_hosts_file=str(self.site.hosts_file),
        )

    def described(self) -> str:
        if not self._roster.is_ha:
            return f"PostgreSQL and Redis embedded, on {self._roster.members[0].address}"
        role = "a member" if self.site.own_entry(self._roster).is_member else "not yet a member"
        return f"PostgreSQL under Patroni, and Redis; this host is {role}"

    def view(self) -> View | None:
        """The cluster as this host's agent sees it; None unless that is running."""
        return read_view(self.site.config.home)

    def _is_shut_out(self, view: View) -> bool:
        """Whether another member's agent has long been listening, while this host hears nobody."""
        if len(view.up) > 1 or view.roster.anchor == self.site.name:
            self._was_unheard = False
        elif monotonic() > self._ask_again_at:
            self._ask_again_at = monotonic() + _ASK_AGAIN_S
            others = (one for one in view.roster.members if one.name != self.site.name)
            before, self._was_unheard = self._was_unheard, any(map(_agent_listens, others))
            return before and self._was_unheard
        return False

    def waiting_for(self) -> str:
        """What keeps this host from the database; empty once the primary answers."""
        view = read_view(self.site.config.home)
        if view is None or self._announced is None:
            return self._failure() or "the agent to start"
        if view.roster.epoch != self._began_in[0]:
            raise RestartNeeded
        if self.site.config.cluster.listed_as and self._is_shut_out(view):
            raise RestartNeeded  # its password may be outdated, which a start finds out
        url = self.site.database_url(view.roster, view.primary)
        with suppress(psycopg.OperationalError):
            # Hosts of an earlier release have no agent to say that they run the primary.
            if view.primary or not view.roster.is_ha:
                with psycopg.connect(url) as primary:
                    return self._former.waiting_for(primary) if self._former else ""
        if view.primary and self.site.rotation and not self._failure():
            return (
                "the database, whose password is being rotated. If that was interrupted, run"
                " `objstore cluster rotate-password` again."
            )
        down = [host for host in view.roster.members if host.name not in view.up]
        names = ", ".join(f"{host.name} ({host.address})" for host in down)
        if view.holds_patroni and len(view.up) > 1:
            older = "another member to take over, because this host's copy of the database is older"
            return f"{older}; no answer from {names}" if down else older
        busy = [f"{name}: {one.activity}" for name, one in view.health.items() if one.activity]
        if busy and not self._failure():
            return f"a primary database. {' '.join(busy)}"
        return self._failure() or f"a primary database{f'; no answer from {names}' if down else ''}"

    def waiting_for_hosts(self) -> str:
        """What keeps a new cluster from serving; empty if nothing does."""
        return founding.waiting_for(self.site)

    def _follow_rotation(self) -> None:
        """Restart what has read the password or the certificates. PostgreSQL keeps running."""
        before, home = self.site, self.site.config.home
        if (found := rotation.read(home)) == before.rotation or "agent" not in self._children:
            return
        password = found.new if found and found.stage is rotation.Stage.USE else ""
        host = replace(before.membership, password=password or before.membership.password)
        site = Site(before.config, host, found)
        if self._patroni_text:
            if not password:
                self._write_certificates(site)
                self._stop_etcd()  # it reads the authorities only at its start
                self._needs_reload = True
            self._configured_for = None
        if password or site.uses_tls:
            self._stop_redis()
        # Last, because the new agent's report says that the step has been applied.
        self._end("agent")
        self.site = site
        self._launch_agent()

    def _write_certificates(self, site: Site) -> None:
        authorities = certificates.authority_pem(site.membership, site.rotation)
        self._write_private("authority.pem", authorities)
        self._write_private("host.pem", certificates.host_pem(site.membership, site.rotation))

    def _failure(self) -> str:
        for child in self._children.values():
            if child.deaths >= 3 and child.process is None:
                return f"{child.name}, which keeps exiting: {child.last_words()}"
        return ""

    def _refuse_if_removed(self) -> None:
        if self._roster.has_removed(self.site.name):
            remedy = "run `objstore cluster join TOKEN DRIVE`"
            if self.site.config.cluster.listed_as:
                remedy = f"start it with `--rejoin {self.site.name}`"
            raise Complaint(
                f"This host, {self.site.name}, was removed from its cluster. To use it again,"
                f" empty its home and its drives, and {remedy}."
            )

    def _refuse_taken_ports(self) -> None:
        """The anchor would wait for itself for ever. Other members are useful without servers."""
        site = self.site
        if not self._roster.is_ha or self._roster.anchor != site.name or self.is_paused:
            return
        needed = list(members.HA_PORTS)
        # Patroni adopts a server that outlived the last run.
        if EmbeddedPostgres(site.home.database, site.postgres_sockets).postmaster() is None:
            needed.append(POSTGRES_PORT)
        needed += [] if site.has_own_redis else [REDIS_PORT]
        if taken := members.taken_port(site.membership.address, needed):
            raise Complaint(f"{taken} This host runs the cluster's database, which needs it.")

    def _follow(self, view: View) -> list[str]:
        roster, host = view.roster, self.site.own_entry(view.roster)
        if not roster.is_ha:
            return self._follow_without_ha() if host.is_member else []
        if not host.is_member or (self._former and self._former.exists):
            self._stop_database()
            self._stop_redis()
            self._stop_etcd()
            return []
        if view.wants_rebuild:
            self.merge.begin_rebuild()
        if view.is_cloning and damage_mark.read(self.site, roster.epoch):
            self._stop_database()
            if view.wants_stop_for_clone:
                self._make_way_for_clone()
            self._follow_etcd(view)
            return self._follow_redis(roster)
        if not self._patroni_text:
            self._take_over(roster)
        elif view.wants_stop_for_clone:
            self._make_way_for_clone()
        self._follow_etcd(view)
        # Not while Patroni may be rewinding or cloning the data directory.
        if "patroni" not in self._children or strict_paths.exists(
            self.site.home.database / "postmaster.pid"
        ):
            strictness.enforce(self.site, is_on=not roster.anchor)
        self._follow_patroni(view)
        return self._follow_redis(roster)

    def _follow_without_ha(self) -> list[str]:
        if self._plain is not None:
            return self._plain.start_again()
        plain = LocalServers.of(self.site.config, self.site.home)
        try:
            plain.start()
        except BaseException:
            plain.stop()
            raise
        self._plain = plain
        return []

    def _take_over(self, roster: Roster) -> None:
        """Everything that etcd and Patroni need before their first start in this run."""
        programs.etcd()
        self._write_certificates(self.site)
        if self._plain is not None:
            self._plain.stop()
            self._plain = None
        data_directory.prepare(self.site, roster)

    def _make_way_for_clone(self) -> None:
        site = self.site
        if clones.needs_move(site):
            self._stop_database()
            database_path.make_renamable(site.home.database_entry)
        elif strict_paths.exists(clones.verified(site)):
            self._stop_database()
            clones.swap_in(site)

    def _follow_etcd(self, view: View) -> None:
        roster = view.roster
        host, data = self.site.own_entry(roster), self.site.etcd_data(roster)
        if self._is_etcd_damaged(view) and strict_paths.is_dir(data):
            self._stop_etcd()
            data.rename(data.with_name(f"{data.name}.damaged"))
        if not host.runs_etcd or data != self._etcd_data:
            self._stop_etcd()
        # The coordinator gives a voter that has lost its data a new seat.
        has_forgotten = (
            host.role is Role.VOTER and len(roster.voters) > 1 and not strict_paths.is_dir(data)
        )
        if not host.runs_etcd or has_forgotten:
            return
        if "etcd" in self._children:
            if self._children["etcd"].process is None:
                child = self._children["etcd"]
                child.command = members.etcd_command(self.site, roster, Path(child.command[0]))
            return
        command = members.etcd_command(self.site, roster, etcd_versions.choose(self.site, view))
        for former in set(strict_paths.glob(data.parent, "*-*")) - {data}:
            shutil.rmtree(former)
        data.parent.mkdir(mode=0o700, exist_ok=True)
        self._etcd_data = data
        starter = Program(home=data.parents[1], at_parents_death=signal.SIGKILL)  # see etcd_stop
        self._launch(Child("etcd", command, starter, self.site.home.logs / "etcd.log", 0))

    def _is_etcd_damaged(self, view: View) -> bool:
        """It keeps exiting, as after a roll-back too, and the other voters have all its data."""
        child, roster = self._children.get("etcd"), view.roster
        if child is None or child.process is not None or child.deaths < _ETCD_ATTEMPTS:
            return False
        others = {host.name for host in roster.voters} - {self.site.name}
        is_dispensable = 2 * len(others.intersection(view.with_quorum)) > len(roster.voters)
        is_voter = self.site.own_entry(roster).role is Role.VOTER
        has_failed = (child.exit_code or 0) > 0 and not _NO_DAMAGE.search(child.last_words())
        return bool(view.primary) and is_voter and is_dispensable and has_failed

    def _follow_patroni(self, view: View) -> None:
        site, roster = self.site, view.roster
        voters = {host.address for host in site.located(roster).voters}
        if not site.own_entry(roster).runs_etcd and voters.isdisjoint(self._patroni_voters):
            self._end("patroni")  # it reads etcd's addresses only at its start
        child = self._children.get("patroni")
        wanted = (roster, damage_mark.is_deposed(site, roster.epoch))
        if child is None or wanted != self._configured_for:
            self._configured_for = wanted
            settings = members.patroni_config(site, roster, max_connections(site.config))
            if (text := yaml.safe_dump(settings)) != self._patroni_text:
                self._write_private(members.patroni_file(site.config).name, text)
                self._patroni_text = text
                self._needs_reload = child is not None
        # Patroni is ended by the signal until it has set up its handler and its REST API.
        if self._needs_reload and child and child.process and _is_listening(site):
            os.kill(child.process.pid, signal.SIGHUP)
            self._needs_reload = False
        if view.is_primary_damaged and not data_directory.has_database(site):
            return  # Patroni would clone the damage
        # Started earlier, it would find no etcd and sleep for five seconds.
        if child is None and site.name in view.with_quorum and not view.holds_patroni:
            self._patroni_voters = voters
            self._launch(self._patroni(roster))

    def _patroni(self, roster: Roster) -> Child:
        site, file = self.site, members.patroni_file(self.site.config)
        script = Path(__file__).with_name("patroni_main.py")
        reached = (
            script,
            Path(sys.executable),
            Path(sys.executable).resolve(),
            Path(yaml.__file__),
            programs.postgresql(roster.postgres_major) / "postgres",
            site.home.database,
            site.postgres_sockets,
            file,
        )
        starter = Program(
            home=site.config.home, account=privileges.server_account(), reached=reached
        )
        command = [sys.executable, "-P", str(script), "patroni", str(file)]
        return Child("patroni", command, starter, site.home.logs / "patroni.log", 0)

    def _follow_redis(self, roster: Roster) -> list[str]:
        if self._own_redis_url or (self._redis is not None and is_alive(self._redis.process)):
            return []
        site, died = self.site, ["Redis"] if self._redis is not None else []
        self._redis = EmbeddedRedis(
            site.home.sockets() / "redis",
            log=site.home.logs / "redis.log",
            shared=site.redis_of(
                site.own_entry(roster), certificates.authority_pem(site.membership, site.rotation)
            ),
            pem=certificates.host_pem(site.membership, site.rotation) if site.uses_tls else "",
        )
        self._redis.start(timeout_s=10)
        return died

    def _stop_database(self) -> None:
        if self._patroni_text:
            self._end("patroni")
            # Patroni leaves PostgreSQL running if it was killed, or paused by an operator.
            EmbeddedPostgres(self.site.home.database, self.site.postgres_sockets).stop()
        self._patroni_text = ""

    def _stop_etcd(self) -> None:
        if (child := self._children.pop("etcd", None)) is not None:
            etcd_stop.stop(child, self.site, self._roster)

    def _stop_redis(self) -> None:
        if self._redis is not None:
            self._redis.stop()
        self._redis = None

    def _launch(self, child: Child) -> None:
        self._start(child)
        self._children[child.name] = child

    def _start(self, child: Child) -> None:
        if child.name == "patroni":
            data_directory.make_ready_to_start(self.site)
        child.start()
        assert child.process is not None
        with suppress(OSError):  # a full disk must not make the runner lose track of it
            replace_quickly(self.site.home.run / f"{child.name}.pid", b"%d\n" % child.process.pid)

    def _end(self, name: str) -> None:
        if (child := self._children.pop(name, None)) is not None:
            child.ask_to_stop()
            child.finish(within_s=_STOP_WITHIN_S)

    def _write_private(self, name: str, text: str) -> None:
        """A file that only the runner and PostgreSQL's account can read."""
        account = privileges.server_account()
        replace_durably(draft := self.site.directory / f"{name}.new", text)
        if account is not None:
            os.chown(draft, account.uid, account.gid)
        draft.replace(self.site.directory / name)


def _is_listening(site: Site) -> bool:
    try:
        socket.create_connection((site.membership.address, members.PATRONI_PORT), 1).close()
    except OSError:
        return False
    return True


def _agent_listens(host: Host) -> bool:
    with suppress(OSError), socket.create_connection((host.address, host.profile.agent_port), 1):
        return True
    return False
