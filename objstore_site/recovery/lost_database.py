"""`cluster recover`: gives a cluster whose database is lost a new one, on this host.

All hosts that answer pause, and offer their drives. This host then builds the database and begins
a new epoch, in which it is the anchor. The others restart, set their old data directories aside,
and become members again as usual. A failure leaves the old epoch as it was.
"""

from __future__ import annotations

import fcntl
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import psycopg
from msgspec.structs import replace

from objstore_core.base.config import environment
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.isolation import python_command
from objstore_site import locks
from objstore_site.embedded.postgres import EmbeddedPostgres, create_database
from objstore_site.failover import damage_mark, data_directory, members
from objstore_site.failover.client import Agents, offers_drives, primary_of
from objstore_site.failover.reports import Report, outdated_hosts
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.failover.site import Site
from objstore_site.recovery import gate
from objstore_site.system import marks
from objstore_site.system.network import bracketed
from objstore_site.system.waiting import NotInTime, wait_until

STANDBY, JOURNAL, BACKUP = "standby", "journal", "backup"
_PAUSED_WITHIN_S = 240.0
# The pause must win over revisions that hosts which are down have seen.
_REVISION_LEAD = 1000
_REMEDY = (
    "Start the other hosts, or run `objstore cluster recover` there. To give up its last commits,"
    " add --accept-gaps."
)

# Fills this home's empty data directory. It gets the URLs at which other hosts offer their drives.
Source = Callable[[Site, Sequence[str]], None]


@dataclass(frozen=True)
class Survey:
    """The cluster as a recovery finds it."""

    site: Site
    roster: Roster
    reports: dict[str, Report]

    @classmethod
    def take(cls, site: Site, addresses: Sequence[str] = ()) -> Survey:
        """`addresses` are hosts that the roster may not have."""
        given = [Profile(name=address, address=address) for address in addresses]
        roster, reports = Agents(site).survey(given)
        answered = {report.profile.address for report in reports.values()}
        if silent := sorted(set(addresses) - answered):
            raise InvalidRequest(f"No agent answers at {', '.join(silent)}. Start `objstore run`.")
        if roster.has_removed(site.name):
            raise InvalidRequest("This host was removed from the cluster.")
        roster = site.located(roster)
        for name, report in reports.items():
            roster = roster if roster.has_removed(name) else roster.with_profile(report.profile)
        return cls(site, roster, {name: one for name, one in reports.items() if roster.find(name)})

    @property
    def others(self) -> list[Profile]:
        """The other hosts that are running."""
        return [one.profile for name, one in self.reports.items() if name != self.site.name]

    def node_urls(self, *, only_serving: bool = False) -> list[str]:
        """The node ports of the other running hosts. One that waits for the database has none."""
        scheme = "https" if self.site.uses_tls else "http"
        return [
            f"{scheme}://{bracketed(host.address)}:{host.node_port}"
            for host in self.others
            if not only_serving or offers_drives(host)
        ]

    @property
    def precautions(self) -> str:
        """What to check before the recovery is confirmed."""
        upgrade = ""
        if outdated := ", ".join(outdated_hosts(self.reports)):
            upgrade = f"Upgrade these hosts first, or they stay down until you do: {outdated}. "
        if not self.missing:
            return f"{upgrade}Every host answers. Run this again with --yes."
        missing = ", ".join(f"{host.name} ({host.address})" for host in self.missing)
        if alive := [host.name for host in self.missing if offers_drives(host.profile)]:
            missing += f". A node still runs on {', '.join(alive)}"
        return (
            f"{upgrade}These hosts do not answer: {missing}. Start `objstore run` on each that has"
            " survived, make sure that the others are stopped and not just cut off, and run this"
            " again with --yes. Revocations and locks that only they have will not apply. If they"
            " return with any, requests are refused until the cluster has merged them."
        )

    @property
    def missing(self) -> list[Host]:
        present = {self.site.name, *self.reports}
        return [host for host in self.roster.hosts if host.name not in present]

    @property
    def has_database(self) -> bool:
        """Whether a primary takes connections."""
        if primary_of(self.roster, self.reports):
            return True
        with suppress(psycopg.OperationalError):
            psycopg.connect(self.site.database_url(self.roster)).close()
            return True
        return False

    @property
    def own_damage(self) -> damage_mark.Mark | None:
        """What is known to be wrong with this host's copy."""
        return damage_mark.read(self.site, self.roster.epoch)

    @property
    def damaged_primary(self) -> str:
        """The primary's name if it runs but is damaged, and otherwise empty."""
        primary = primary_of(self.roster, self.reports)
        return primary.name if primary and self.reports[primary.name].damage else ""

    def best_source(self) -> str:
        """This host's own copy, which is rolled forward if it is old, or else the journal."""
        return STANDBY if self.has_own_copy and not self.own_damage else JOURNAL

    def objection(self) -> str:
        """Why a recovery on this host would lose more than necessary; empty if it would not."""
        site, roster = self.site, self.roster
        if self.damaged_primary == site.name or (self.own_damage and roster.anchor == site.name):
            return ""
        others = {
            name: report
            for name, report in self.reports.items()
            if name != site.name and report.roster.epoch == roster.epoch
        }
        if roster.anchor in others:
            return f"{roster.anchor} has the database and is running. See the logs there."
        if roster.anchor == site.name and not roster.is_ha and data_directory.has_database(site):
            return "This host still has the database. Start `objstore run`."
        intact = {name for name, report in others.items() if not report.damage}
        left = [one.name for one in roster.voters if one.name in intact]
        if self.best_source() == STANDBY and site.own_entry(roster).role is Role.VOTER:
            left.append(site.name)
        if not roster.anchor and 2 * len(left) > len(roster.voters):
            return (
                f"The members {', '.join(left)} are a majority. While they run, they choose a"
                " primary that has every commit; see logs/patroni.log if they do not. If they wait"
                " for a member that is down, start it: a recovery lacks its last commits."
            )
        if best := gate.newer_host(site, roster, self.reports):
            return f"{best} has a newer copy of the database. Run this there."
        return ""

    def require_newest(self) -> None:
        """The gate. With a running primary, the command flushes the journal instead."""
        if not self.has_database:
            gate.require_newest(self.site, self.roster, self.reports, _REMEDY)

    @property
    def has_own_copy(self) -> bool:
        return data_directory.has_copy(self.site, self.roster.epoch)


def recover(
    survey: Survey,
    source: Source | None,
    say: Callable[[str], None],
    *,
    salvage: Source | None = None,
    accept_gaps: bool = False,
) -> Roster:
    """Without a `source`, this host's own copy of the database becomes the primary.

    `salvage` runs during the pause, while the former data directory is still in its place.
    """
    survey.site.directory.mkdir(mode=0o711, exist_ok=True)
    with (survey.site.directory / "recovery.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InvalidRequest("A recovery is already running on this host.") from None
        if not (accept_gaps or primary_of(survey.roster, survey.reports)):
            gate.require_newest(survey.site, survey.roster, survey.reports, _REMEDY)
        return _recover(survey, source, say, salvage, is_gated=not accept_gaps)


def _recover(
    survey: Survey,
    source: Source | None,
    say: Callable[[str], None],
    salvage: Source | None,
    *,
    is_gated: bool,
) -> Roster:
    site, agents = survey.site, Agents(survey.site)
    if source is None and not survey.has_own_copy:
        raise InvalidRequest("This host has no copy of the database.")
    if (busy := survey.roster.recovering) != site.name and busy in survey.reports:
        raise InvalidRequest(f"A recovery has begun on {busy}. If it was killed, run it there.")
    if site.name not in survey.reports:
        site.home.prepare()
        site.home.lock()
        marks.end_marked(site.config.home, grace_s=5)
    _require_able(survey)
    if obstacle := agents.obstacle_to_pause(survey.reports):
        raise InvalidRequest(obstacle)
    paused = replace(
        survey.roster, recovering=site.name, revision=survey.roster.revision + _REVISION_LEAD
    )
    outcome = replace(paused, recovering="", revision=paused.revision + 1)
    try:
        _announce(survey, agents, paused)
        say("Waiting for the hosts to pause.")
        nodes = _wait_until_paused(survey, agents, paused, needs_drives=source is not None)
        data_directory.undo_replacement(site)
        reports = agents.survey(survey.others)[1]
        if primary := primary_of(survey.roster, survey.reports):
            gate.require_no_failover(survey.reports[primary.name], reports)
        elif is_gated:  # a host may have started, or have been promoted, since the survey
            gate.require_newest(site, paused, reports, _REMEDY)
        if salvage:
            salvage(site, nodes)
        if source and (
            former := data_directory.replace_database(site, lambda: source(site, nodes))
        ):
            say(f"This host's former database is kept in {former}.")
        outcome = _next_epoch(site, outcome)
    finally:
        # Another host's recovery may have won every host, and must not be disturbed then.
        answers = agents.survey(survey.others)[1].values()
        is_anothers = answers and all(_is_superseded(paused, one.roster) for one in answers)
        if outcome.epoch > paused.epoch or not is_anothers:
            _announce(survey, agents, outcome)
    if source is None:
        say("This host's copy of the database is the primary now.")
    return outcome


def abandon(survey: Survey) -> None:
    """End the pause of a recovery that was killed on this host, with the former database."""
    site, roster = survey.site, survey.roster
    with (site.directory / "recovery.lock").open("w") as lock:
        if not locks.try_lock(lock.fileno()):
            raise InvalidRequest("A recovery is already running on this host.")
        data_directory.undo_replacement(site)
        resumed = replace(roster, recovering="", revision=roster.revision + 1)
        _announce(survey, Agents(site), resumed)


def from_journal(options: Sequence[str]) -> Source:
    """`objstore rebuild` with these options, into a new embedded database."""

    def build(site: Site, nodes: Sequence[str]) -> None:
        log = site.home.logs / "postgresql.log"
        server = EmbeddedPostgres(site.home.database, site.postgres_sockets, log=log)
        server.start()
        try:
            create_database(server.url("postgres"), "objstore")
            command = [*python_command("objstore_site.manage"), "rebuild", *options]
            command += [f"--node={node}" for node in nodes]
            variables = environment({"DATABASE_URL": server.url()})
            # Its report goes to standard error, so that --json leaves one document.
            if subprocess.run(command, env=variables, stdout=2, check=False).returncode:
                raise InvalidRequest("The rebuild failed; the cluster is as it was.")
        finally:
            server.stop()

    return build


def require_lost_database(site: Site, *, accept_gaps: bool = False) -> None:
    """Before `objstore rebuild` fills this home's data directory in a highly available cluster."""
    is_anchor = site.stored_roster().anchor == site.name
    if is_anchor:
        data_directory.undo_replacement(site)
    if not is_anchor or (
        data_directory.epoch(site) is not None and data_directory.has_database(site)
    ):
        raise InvalidRequest(
            "The cluster's database is managed by Patroni. Use `objstore cluster recover`, which"
            " also rebuilds it."
        )
    if not accept_gaps:
        Survey.take(site).require_newest()
    data_directory.assign(site, None)


def adopt_new_database(site: Site) -> None:
    """After that: the standby, if there is one, must be cloned again."""
    site.store_roster(_next_epoch(site, site.located(site.stored_roster())))


def _require_able(survey: Survey) -> None:
    site = survey.site
    if survey.roster.is_ha and site.own_entry(survey.roster).is_member:
        return
    if obstacle := members.obstacle(site, survey.roster):
        raise InvalidRequest(f"This host cannot run the database. {obstacle}")


def _announce(survey: Survey, agents: Agents, roster: Roster) -> None:
    """Hosts that miss this learn it from the others."""
    for report in survey.reports.values():
        with suppress(InvalidRequest):
            agents.call(report.profile, "adopt", roster)
    # The agent may be restarting, and writes no older roster than this.
    if roster.is_newer_than(survey.site.stored_roster()):
        survey.site.store_roster(roster)


def _is_superseded(paused: Roster, found: Roster) -> bool:
    """Whether a host that has `found` will never take on this pause."""
    return found != paused and not paused.is_newer_than(found)


def _wait_until_paused(
    survey: Survey, agents: Agents, paused: Roster, *, needs_drives: bool
) -> list[str]:
    """Every host must have this very pause, so of two recoveries at most one goes on."""

    def is_paused(name: str) -> bool:
        reports = agents.survey(survey.others)[1]
        if any(_is_superseded(paused, one.roster) for one in reports.values()):
            raise InvalidRequest("Another recovery began at the same time, so this one has ended.")
        report = reports.get(name)
        if report is None or not report.is_paused or report.roster != paused:
            return False
        return name == survey.site.name or not needs_drives or offers_drives(report.profile)

    try:
        for name in survey.reports:
            wait_until(partial(is_paused, name), what=name, timeout_s=_PAUSED_WITHIN_S, every_s=0.5)
    except NotInTime as error:
        raise InvalidRequest(f"The recovery {error} to pause. See the logs there.") from error
    return survey.node_urls()


def _next_epoch(site: Site, roster: Roster) -> Roster:
    """This host is the anchor and the only member. Hosts that are down may return as clients."""
    hosts = tuple(
        Host(profile=host.profile, role=Role.VOTER if host.name == site.name else Role.CLIENT)
        for host in roster.hosts
    )
    data_directory.carry_over(site, roster.epoch)
    return replace(
        roster,
        epoch=roster.epoch + 1,
        is_ha=True,
        anchor=site.name,
        postgres_major=site.postgres_major,
        hosts=hosts,
    )
