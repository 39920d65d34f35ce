"""The agent of one host: once a second it looks at the cluster and records what it finds.

The runner starts and stops servers by the roster that the agent keeps, and all other processes
find the primary and Redis through it. It starts no server itself.
"""

from __future__ import annotations

import asyncio
import json
import logging
import ssl
from functools import lru_cache
from time import monotonic

import aiohttp
import msgspec
from msgspec.structs import replace

from objstore_core.base import clock, notices
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_core.base.observability import metrics
from objstore_core.base.version import VERSION
from objstore_site.embedded import startup_progress
from objstore_site.embedded.servers import max_connections
from objstore_site.failover import (
    awaited_members,
    certificates,
    damage_mark,
    etcd,
    former_copy,
    guards,
    members,
    other_stores,
    overview,
    retired_passwords,
    rotation,
    shared_config,
    succession,
)
from objstore_site.failover.coordinator import Coordinator, Situation
from objstore_site.failover.damage_monitor import DamageMonitor
from objstore_site.failover.damage_plan import Action
from objstore_site.failover.database import (
    DatabaseState,
    LocalDatabase,
    end_remote_sessions,
    set_password,
)
from objstore_site.failover.disk_faults import DiskFaults
from objstore_site.failover.etcd import Entry, Etcd, EtcdError
from objstore_site.failover.fencing import Fence
from objstore_site.failover.peers import Peers
from objstore_site.failover.positions import PositionTracker
from objstore_site.failover.probes import Prober
from objstore_site.failover.recloning import Observation, Recloner
from objstore_site.failover.relay import RedisRelay
from objstore_site.failover.reports import Report, View, health_of, view_file
from objstore_site.failover.roster import Host, Profile, Roster
from objstore_site.failover.site import Site, replace_quickly
from objstore_site.failover.start_guard import StartGuard
from objstore_site.failover.stranded import StrandedStandby
from objstore_site.failover.stuck_clients import StuckClients
from objstore_site.failover.watchdog_link import WatchdogLink
from objstore_site.failover.witness import Witness
from objstore_site.failover.write_test import WriteTest
from objstore_site.home import location, membership
from storage_nodes.node import keyfile, tls

log = logging.getLogger("objstore_site.ha.agent")

_EVERY_S, _WITHOUT_PRIMARY_EVERY_S = 1.0, 0.3
_LISTEN_FIRST_S = 6.0
_PROBE_EVERY_S, _SILENT_EVERY_S = 3.0, 5.0
_FAILURES = (EtcdError, InvalidRequest, aiohttp.ClientError, TimeoutError, OSError)


class Agent:
    def __init__(self, site: Site, profile: Profile, session: aiohttp.ClientSession) -> None:
        self.site, self.profile = site, profile
        self.roster = site.stored_roster()
        self.peers = Peers(session, lambda report: self.adopt(report.roster))
        self.relay = RedisRelay(site.membership.cluster_password, self._redis_context)
        self._etcd = Etcd(session)
        self._database = LocalDatabase(site.postgres_sockets)
        self._patroni = patroni = guards.Patroni(session, profile.address)
        self._coordinator = Coordinator(self._etcd, patroni.configure)
        self._fence = Fence(site, Etcd(session), patroni)
        self._recloner, self._stranded = Recloner(site, self._etcd), StrandedStandby(site)
        self._damage = DamageMonitor(site)
        self._write_test, self.disk_faults = WriteTest(site), DiskFaults()
        self._stuck_clients = StuckClients(site.config.home)
        self._prober, self._witness = Prober(profile.name, session), Witness(site)
        self._recovery: startup_progress.Progress | None = None
        self._state = DatabaseState()
        self._start_guard = StartGuard(site, self._etcd)
        self.positions = PositionTracker(site)
        # What etcd held at the last look; None without a quorum.
        self._keys: dict[str, Entry] | None = None
        self._dead_leader = 0
        self._session = session
        self._other_stores: tuple[str, ...] = ()
        self._has_set_password = False
        self._started_at = monotonic()
        self._last_failure = ""
        self._changing = asyncio.Lock()
        self._has_been_member = asyncio.Event()

    @property
    def host(self) -> Host:
        return self.site.own_entry(self.roster)

    @property
    def is_coordinator(self) -> bool:
        if self.roster.recovering:
            return False
        if not self.roster.is_ha:
            return self.roster.anchor == self.profile.name
        return self._leader == self.profile.name and self._state.is_primary

    def report(self) -> Report:
        state = self._state
        activity = f"{self._recovery.text}." if self._recovery else self._recloner.activity
        if failure := self._stranded.failure:
            activity = f"It is kept until it has been compared with the primary. {failure}"
        health = self._prober.health(self.roster, self.peers.fresh(), activity)
        health = replace(
            health, disk_faults=self.disk_faults.fresh(), other_stores=self._other_stores
        )
        mark, name = damage_mark.read(self.site, self.roster.epoch), self.profile.name
        if mark and mark.is_deposed and self.host.is_member:
            health.faults[name] = f"The standby on {name} is damaged, and will be cloned again."
        standbys = state.standbys
        if standbys and self._keys is not None:
            standbys = succession.as_recorded(standbys, self._keys, self.roster)
        return Report(
            profile=self.profile,
            roster=self.roster,
            release=VERSION,
            is_primary=state.is_primary,
            is_streaming=state.is_streaming,
            has_quorum=self._keys is not None,
            has_etcd_data=strict_paths.is_dir(self.site.etcd_data(self.roster) / "member"),
            is_paused=strict_paths.exists(self.site.paused_file),
            is_failover_paused=self._is_failover_paused,
            standbys=standbys,
            oldest_wal_lsn=state.oldest_wal_lsn,
            hears=tuple(self.peers.fresh()) if self.host.is_member else (),
            dead_leader=self._dead_leader,
            primary_seen_at=self.site.recorded_time("primary-seen"),
            current_at=self.site.recorded_time("current"),
            wal_timeline=self.positions.position[0],
            wal_lsn=self.positions.position[1],
            unusable_wal=self.positions.unusable_wal,
            has_replayed_its_wal=(
                not state.is_primary and state.received_lsn >= self.positions.position[1] > 0
            ),
            health=health,
            damage=mark.damage if mark else "",
            repair_advice=self._damage.repair.advice if self._damage.repair else "",
            is_checking=state.is_primary
            and strict_paths.exists(self.site.home.run / notices.DAMAGE_FILE),
            is_verified=not mark and self._damage.verified_timeline == state.timeline > 0,
            verified_at=self._damage.verified_at,
            is_cloning=self._recloner.is_cloning,
            awaits_comparison=self._stranded.awaits_comparison,
            can_compare=True,
            can_write=self._write_test.can_write,
            is_steady=self._write_test.is_steady,
            password=rotation.progress(self.site.membership.cluster_password, self.site.rotation),
        )

    def adopt(self, roster: Roster) -> None:
        """Keep a roster if it is newer than this host's."""
        if roster.is_newer_than(self.roster):
            self.site.store_roster(roster)
            if roster.epoch != self.roster.epoch:
                self._keys, self._state = None, DatabaseState()
            self.roster = roster

    async def watch(self) -> None:
        """Run until cancelled."""
        # A host that was removed, or missed a recovery, learns of it before it starts a server.
        await self.peers.exchange(self.report(), self._others(everyone=True), wait_s=2.5)
        while True:
            primary = await self._look()
            try:
                await self._act(primary)
            except _FAILURES as error:
                self._log_failure(error)
            await asyncio.sleep(_EVERY_S if primary else _WITHOUT_PRIMARY_EVERY_S)

    async def watch_for_damage(self) -> None:
        """Run until cancelled, apart from `watch`, which must go on during a switch."""
        while True:
            try:
                await self._damage.check(self.report(), self._primary(), self._reports())
            except _FAILURES as error:
                self._log_failure(error)
            await asyncio.sleep(_EVERY_S)

    async def watch_silent_hosts(self) -> None:
        """Run until cancelled. It sends nothing while all hosts answer."""
        while True:
            await asyncio.sleep(_SILENT_EVERY_S)
            heard, store = self.peers.fresh(), ""
            hosts = self._others(everyone=self.host.is_member)
            if silent := [one for one in hosts if one.s3_port and one.name not in heard]:
                store = location.cluster_of(self.site.config.nodes.key_file) or ""
            self._other_stores = (
                await other_stores.among(silent, store, self._session) if store else ()
            )

    async def keep_members_safe(self) -> None:
        """Fence and probe until cancelled, from the time that this host is a member."""
        await self._has_been_member.wait()
        await asyncio.gather(self._keep_fencing(), self._keep_probing(), self._keep_writing())

    async def _keep_writing(self) -> None:
        link, name = WatchdogLink(self.site), self.profile.name
        while True:
            is_member = self.host.is_member
            if is_member and len(self.roster.members) > 1:
                self._write_test.update(self._state)
            if len(self.roster.members) > 1 or link.is_started:
                peers = [one for other, one in self._reports().items() if other != name]
                fault = self._write_test.fault if is_member else ""
                try:
                    await link.tell(fault, self.report(), peers, is_leader=self._leader == name)
                except OSError as error:
                    self._log_failure(error)
            await asyncio.sleep(_EVERY_S)

    async def _keep_fencing(self) -> None:
        """Apart from `watch`, whose rounds take long when hosts are silent."""
        while True:
            started = monotonic()
            if self.roster.is_ha and self.host.is_member:
                await self._fence.check(self.roster, self._reports())
            await asyncio.sleep(max(0.1, started + _EVERY_S - monotonic()))

    async def _keep_probing(self) -> None:
        while True:
            passed = await self._prober.probe(self.roster, self.peers.fresh())
            await asyncio.sleep(_PROBE_EVERY_S if passed else _EVERY_S)

    async def follow_redis(self) -> None:
        """Run until cancelled."""
        while True:
            primary, current = self._primary(), self.relay.target
            first = primary.profile.name if primary else current and current.name
            hosts = self.site.located(self.roster).members
            await self.relay.choose(sorted(hosts, key=lambda host: host.name != first))
            await asyncio.sleep(_EVERY_S if self.relay.target else _WITHOUT_PRIMARY_EVERY_S)

    async def enable_ha(self) -> None:
        async with self._changing:
            self._require_coordinator()
            if not self.roster.is_ha:
                self.adopt(replace(self.roster, is_ha=True, revision=self.roster.revision + 1))

    async def remove(self, name: str) -> None:
        async with self._changing:
            await self._read_etcd()
            self._require_coordinator()
            if name == self.profile.name:
                raise InvalidRequest(f"{name} runs the primary database.")
            if (host := self.roster.find(name)) is None:
                return
            if host.runs_etcd:
                await self._coordinator.leave_etcd(host)
            await self._publish(self.roster.without(host))

    async def rotate(self, step: rotation.Step) -> None:
        """Take a step. The runner then applies it to the servers, and restarts this agent."""
        site = self.site
        if not rotation.is_next(site.config.home, step):
            return
        if step.stage is rotation.Stage.DONE and self.host.is_member:
            await end_remote_sessions(site.postgres_sockets)
        rotation.advance(site.config.home, step)
        if step.stage is rotation.Stage.USE:
            self._write_view(self._primary())
            if self._state.is_primary:
                await set_password(site.postgres_sockets, step.password)

    async def _finish_password_change(self) -> None:
        """The agent that took the step may have been stopped, or its host not the primary's."""
        found = self.site.rotation
        if found and found.stage is rotation.Stage.USE and not self._has_set_password:
            await set_password(self.site.postgres_sockets, found.new)
            self._has_set_password = True
        elif not found and self.roster.anchor and not self._has_set_password:
            # An anchor that was rolled back has a database from before the rotation.
            if retired_passwords.read(self.site.config.home):
                await set_password(self.site.postgres_sockets, self.site.membership.password)
            self._has_set_password = True

    async def _look(self) -> Report | None:
        is_member = self.host.is_member and not self.roster.recovering
        if is_member and self.roster.is_ha:
            self._has_been_member.set()
        self._state = await self._database.state() if is_member else DatabaseState()
        self._start_guard.observe(self._state)
        await self.positions.update_soon(self._state, self.roster.epoch)
        is_starting = is_member and not self._state.received_lsn
        is_starting = is_starting and not former_copy.is_in_place(self.site, self.roster)
        self._recovery = startup_progress.observe(self.site.home.database) if is_starting else None
        async with self._changing:
            await self._read_etcd()
        await self._suspect_leader()
        everyone = is_member or self._primary() is None
        await self.peers.exchange(self.report(), self._others(everyone=everyone), wait_s=0.2)
        primary = self._primary()
        try:
            self._write_view(primary)
        except OSError as error:
            self._log_failure(error)
        return primary

    async def _act(self, primary: Report | None) -> None:
        await self._stuck_clients.check(primary.profile if primary else None)
        if self.roster.is_ha and primary is not None:
            self._stranded.mark_drives(primary, self._reports())
        if self.roster.is_ha and self.host.is_member:
            if self._dead_leader and self._keys and etcd.LEADER in self._keys:
                leader = self._keys[etcd.LEADER]
                await guards.release_dead_leader(self._etcd, leader, self.roster, self._reports())
            await succession.restore_voters(
                self._etcd, self._keys or {}, self.roster, self._reports()
            )
            await self._start_guard.record_awaited(self._keys or {}, self._reports())
            await self._check_stranded(primary)
            await self._recloner.check(self._observation(primary))
        async with self._changing:
            if self.is_coordinator:
                keeps_anchor = False
                try:
                    await self._finish_password_change()
                except InvalidRequest as error:
                    # Its commit may wait for a standby until the coordinator shrinks the cluster.
                    self._log_failure(error)
                    keeps_anchor = True  # since a rolled-back host retries only as the anchor
                await succession.vouch(
                    self._etcd, self._keys or {}, self.site, self.roster, self._state.standbys
                )
                await awaited_members.release(
                    self._etcd, self._keys or {}, self.report(), self._reports()
                )
                await self._coordinate(keeps_anchor=keeps_anchor)
                await self._update_defaults()

    async def _check_stranded(self, primary: Report | None) -> None:
        name, keys, stranded = self.site.name, self._keys or {}, self._stranded
        is_awaited = name in awaited_members.recorded(keys)
        stranded.poll(self._state, self.report(), primary, self._reports(), is_awaited=is_awaited)
        try:
            await stranded.record(self._state)
        except OSError as error:
            self._log_failure(error)
        if stranded.is_cleared:
            await awaited_members.drop(self._etcd, keys, {name})

    def _observation(self, primary: Report | None) -> Observation:
        is_silent = not self._state.received_lsn
        data = self.site.home.database
        return Observation(
            state=self._state,
            own=self.report(),
            primary=primary,
            reports=self._reports(),
            turn=(self._keys or {}).get(etcd.CLONING),
            is_awaited=self.site.name in awaited_members.recorded(self._keys or {}),
            has_former_copy=is_silent and former_copy.is_in_place(self.site, self.roster),
            work=(self._recovery, startup_progress.copying_work(data)) if is_silent else None,
        )

    async def _update_defaults(self) -> None:
        keys = self._keys or {}
        if etcd.PATRONI_CONFIG not in keys or self._is_failover_paused:
            return
        wanted = members.cluster_wide(max_connections(self.site.config))
        record = keys.get(etcd.DEFAULTS, Entry(b"{}", 0))
        if (applied := json.loads(record.value)) == wanted:
            return
        current = json.loads(keys[etcd.PATRONI_CONFIG].value)
        if patch := shared_config.changes(current, applied, wanted):
            await self._patroni.configure(patch)
            log.info("Updated Patroni's cluster-wide configuration: %s", patch)
        await self._etcd.swap(etcd.DEFAULTS, record.revision, json.dumps(wanted).encode())

    async def _coordinate(self, *, keeps_anchor: bool) -> None:
        keys = self._keys or {}
        stored = keys.get(etcd.ROSTER)
        now = Situation(
            roster=self.roster,
            own=self.report(),
            reports=self._reports(),
            patroni_config=keys.get(etcd.PATRONI_CONFIG, Entry(b"", 0)).value,
            sync_state=keys.get(etcd.SYNC, Entry(b"", 0)).value,
            knows_who_is_up=monotonic() - self._started_at > _LISTEN_FIRST_S,
        )
        wanted = replace(await self._coordinator.step(now), postgres_major=self.site.postgres_major)
        if keeps_anchor and not wanted.anchor:
            wanted = replace(wanted, anchor=self.roster.anchor)
        if wanted != self.roster or (self.roster.is_ha and stored is None):
            await self._publish(wanted)

    async def _publish(self, wanted: Roster) -> None:
        wanted = replace(wanted, revision=wanted.revision + 1)
        if wanted.is_ha:
            stored = (self._keys or {}).get(etcd.ROSTER, Entry(b"", 0))
            if not await self._etcd.swap(etcd.ROSTER, stored.revision, msgspec.json.encode(wanted)):
                raise EtcdError("the roster has changed meanwhile")
        self.adopt(wanted)
        roles = ", ".join(f"{host.name} {host.role}" for host in wanted.hosts)
        log.info("Roster revision %d: %s", wanted.revision, roles)

    async def _read_etcd(self) -> None:
        if not (self.roster.is_ha and self.host.is_member) or self.roster.recovering:
            self._keys = None
            return
        voters = self.site.located(self.roster).voters
        self._etcd.use([one.address for one in sorted(voters, key=lambda one: one != self.host)])
        try:
            keys = await self._etcd.read(
                etcd.LEADER,
                etcd.PATRONI_CONFIG,
                etcd.SYNC,
                etcd.ROSTER,
                etcd.CLONING,
                etcd.DEFAULTS,
                etcd.HISTORY,
                etcd.STATUS,
                etcd.STRICT,
            )
            if etcd.ROSTER in keys:
                stored = msgspec.json.decode(keys[etcd.ROSTER].value, type=Roster)
                self.adopt(stored)
                if stored.epoch != self.roster.epoch:
                    raise EtcdError("etcd has not been restarted since the recovery")
        except (EtcdError, OSError) as error:
            self._keys = None
            self._log_failure(error)
        else:
            self._keys = keys

    async def _suspect_leader(self) -> None:
        leader, verdict = self.roster.find(self._leader), 0
        is_missing = self._leader not in self._reports() and not self._state.is_streaming
        saw_exit = False
        if self._keys is not None or not self.host.is_member:
            is_other = leader is not None and leader != self.host and not self.roster.anchor
            saw_exit = await self._witness.saw_exit(
                leader.address if leader and is_other else "", may_connect=self._state.is_streaming
            )
        if leader and is_missing and saw_exit and self._keys:
            revision = self._keys[etcd.LEADER].revision
            verdict = revision if await guards.refuses_everything(leader) else 0
        self._dead_leader = verdict

    @property
    def _leader(self) -> str:
        return (self._keys or {}).get(etcd.LEADER, Entry(b"", 0)).value.decode()

    @property
    def _is_failover_paused(self) -> bool:
        settings = (self._keys or {}).get(etcd.PATRONI_CONFIG, Entry(b"", 0)).value
        return bool(json.loads(settings or b"{}").get("pause"))

    def _reports(self) -> dict[str, Report]:
        """Of the running hosts that belong to this epoch, this one included."""
        reports = self.peers.fresh() | {self.profile.name: self.report()}
        return {name: one for name, one in reports.items() if one.roster.epoch == self.roster.epoch}

    def _primary(self) -> Report | None:
        claims = [report for report in self._reports().values() if report.is_primary]
        if self._leader:
            claims = [report for report in claims if report.profile.name == self._leader]
        return max(claims, key=lambda report: report.has_quorum, default=None)

    def _others(self, *, everyone: bool) -> list[Profile]:
        hosts = self.roster.hosts if everyone else self.roster.members
        return [host.profile for host in hosts if host.name != self.profile.name]

    def _write_view(self, primary: Report | None) -> None:
        site, reports, name = self.site, self._reports(), primary.profile.name if primary else ""
        replace_quickly(site.hosts_file, site.database_hosts(self.roster, name).encode())
        standbys = primary.standbys if primary else ()
        # A client hears of other clients through the members.
        heard = {other for report in reports.values() for other in report.hears}
        repair, cluster = self._damage.repair, site.config.cluster
        view = View(
            written_at=clock.timestamp(),
            roster=self.roster,
            up=tuple(sorted(reports if self.host.is_member else heard | set(reports))),
            with_quorum=tuple(sorted(other for other in reports if reports[other].has_quorum)),
            primary=name,
            redis=self.relay.target.name if self.relay.target else "",
            standbys=tuple(one for one in standbys if self.roster.find(one.name)),
            is_failover_paused=any(report.is_failover_paused for report in reports.values()),
            health=health_of(reports),
            wants_stop_for_clone=self._recloner.wants_stop,
            is_cloning=self._recloner.is_cloning,
            is_primary_damaged=bool(primary and primary.damage),
            is_primary_checking=bool(primary and primary.is_checking),
            repair_advice=primary.repair_advice if primary else "",
            wants_rebuild=repair is not None and repair.action is Action.REBUILD,
            lists_only_itself=cluster.listed_hosts == cluster.listed_as != "",
            holds_patroni=self._start_guard.holds_patroni(self._keys or {}, reports),
        )
        replace_quickly(view_file(site.config.home), msgspec.json.encode(view))
        if primary is not None:
            site.record_time("primary-seen")
            if site.name in {name, *(one.name for one in standbys if one.is_streaming)}:
                site.record_time("current")
        overview.measure(view)
        metrics.write(site.home.run / "metrics", "agent")

    def _require_coordinator(self) -> None:
        if not self.is_coordinator:
            raise InvalidRequest("The primary database has moved. Run the command again.")

    def _log_failure(self, error: Exception) -> None:
        """Once for each kind, since most are retried every second."""
        if str(error)[:40] != self._last_failure:
            log.warning("%s: %s", type(error).__name__, error)
        self._last_failure = str(error)[:40]

    def _redis_context(self) -> ssl.SSLContext | None:
        """Without high availability, Redis has a certificate that derives from the node key."""
        if not self.site.uses_tls:
            return None
        host = membership.read(self.site.config.home) or self.site.membership
        return _trusting(
            host, self.site.rotation, keyfile.load(self.site.config.nodes.key_file).secret
        )


@lru_cache(maxsize=2)
def _trusting(
    host: membership.Membership, change: rotation.Rotation | None, node_key: bytes
) -> ssl.SSLContext:
    context = certificates.client_context(host, change)
    # The recorded authority may be that of a node key which a rotation has retired.
    authority = tls.authority_pem(bytes(node_key)) if host.is_ha else host.authority
    context.load_verify_locations(cadata=authority)
    return context
