"""`cluster rotate-password`: replaces the cluster's password and the members' authority online."""

from __future__ import annotations

import http.client
import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import replace

import psycopg
import redis

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_site.failover import certificates, members, rotation, selection
from objstore_site.failover.base_backup import Source
from objstore_site.failover.client import Agents, primary_of
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Roster
from objstore_site.failover.rotation import Stage, Step
from objstore_site.failover.site import Site
from objstore_site.home.membership import REDIS_PORT, Membership
from objstore_site.system.waiting import NotInTime, wait_until

_STEP_WITHIN_S = 300.0
_STAGES = {
    Stage.TRUST: "The hosts learn the new authority.",
    Stage.SIGN: "The hosts take certificates from it.",
    Stage.USE: "PostgreSQL and Redis take the new password.",
    Stage.DONE: "The hosts drop the former authority.",
}


def prepare(site: Site | None, say: Callable[[str], None], *, leaving: str = "") -> Site:
    """Raises `InvalidRequest` unless every host, but for one that is `leaving`, can take part.

    Even then, the running hosts first get the password of an interrupted rotation, without which
    the database may be unusable. This needs neither PostgreSQL nor Redis.
    """
    if site is None:
        raise InvalidRequest(
            "This needs a cluster with the embedded database. If you run PostgreSQL and Redis"
            " yourself, change their passwords there, and in DATABASE_URL and REDIS_URL."
        )
    if not site.membership.is_ha:
        raise InvalidRequest(
            "The password can be rotated only in a highly available cluster. Run `objstore cluster"
            " enable-ha` first."
        )
    roster, reports = Agents(site).survey()
    own = roster.find(site.name)
    # The command follows the rotation through this host's files, which only its agent updates.
    if own is None or _is_named(own, leaving):
        raise InvalidRequest("Run this on a host that stays in the cluster.")
    if password := _unfinished(site):
        _agree_on_password(site.config, password, say)
    for host in roster.hosts:
        if _is_named(host, leaving):
            continue
        if host.name not in reports:
            then = ", and then finish the rotation with `objstore cluster rotate-password`"
            raise InvalidRequest(
                f"{host.name} is down. Start or remove it first{then if password else ''}."
            )
        if reports[host.name].password is None:
            raise InvalidRequest(f"{host.name} runs an earlier release. Upgrade it first.")
    return _site(site.config)


def _is_named(host: Host, text: str) -> bool:
    return text in (host.name, host.address, *host.profile.nodes)


def _agree_on_password(config: Config, password: str, say: Callable[[str], None]) -> None:
    """Take the running hosts to `USE`, if any host may have got there.

    One that is down, or that stopped in the middle of that step, may have changed the password
    without reporting it. Standbys with another password than the primary's cannot stream, so this
    must not wait for a whole cluster. Both authorities stay trusted, so absent hosts can return.
    """
    roster, reports = Agents(_site(config)).survey()
    stages = {
        host: _stage_of(reports[host.name], password)
        for host in roster.hosts
        if host.name in reports
    }
    has_signed = all(stage >= Stage.SIGN for stage in stages.values())
    behind = tuple(host for host, stage in stages.items() if stage == Stage.SIGN)
    if behind and (has_signed or Stage.USE in stages.values()):
        say("The running hosts take the password of an interrupted rotation.")
        _request_step(config, behind, Step(password=password, stage=Stage.USE))


def _stage_of(report: Report, password: str) -> int:
    """How far a host has got in the rotation to this password; 0 if it has not begun."""
    found = report.password
    return found.stage if found and found.fingerprint == rotation.fingerprint(password) else 0


def finish_interrupted(site: Site, say: Callable[[str], None]) -> None:
    """After `prepare`. Does nothing unless a rotation has got too far to be abandoned."""
    if unfinished := _unfinished(_site(site.config)):
        say("Finishing an earlier rotation first.")
        _pass_stages(site.config, unfinished, say)


def rotate(site: Site, say: Callable[[str], None]) -> None:
    """Make a new rotation, after `finish_interrupted`.

    It returns once every server has been seen to refuse the former password and certificates.
    """
    config = site.config
    former = _site(config).membership
    _pass_stages(config, secrets.token_hex(24), say)

    def complaint() -> str:
        return next(_still_accepting(_site(config), former), "")

    _wait_for(complaint)


def _site(config: Config) -> Site:
    """Read again each time, because the password and the trusted authorities change."""
    site = Site.of(config)
    assert site is not None
    return site


def _unfinished(site: Site) -> str:
    """The password of a rotation that has got too far to be abandoned."""
    own = site.rotation.new if site.rotation else site.membership.password
    for name, report in Agents(site).survey()[1].items():
        if report.password and report.password.stage in (Stage.SIGN, Stage.USE):
            if report.password.fingerprint != rotation.fingerprint(own):
                raise InvalidRequest(f"A rotation is unfinished. Run this on {name}.")
            return own
    return ""


def _pass_stages(config: Config, password: str, say: Callable[[str], None]) -> None:
    for stage, text in _STAGES.items():
        say(text)
        step = Step(password=password, stage=stage)
        if stage is Stage.TRUST and not _unfinished(_site(config)):
            _wait_for(lambda: _unrest(config))
        if stage is Stage.DONE:
            # After this stage, no agent would set the password any more.
            _wait_for(lambda: _refusing_password(_site(config), password))
        hosts = Agents(_site(config)).survey()[0].hosts
        # PostgreSQL has one password at a time. The other stages restart etcd, which takes turns.
        for group in [hosts] if stage is Stage.USE else [(host,) for host in hosts]:
            _take_step(config, group, step)


def _take_step(config: Config, hosts: tuple[Host, ...], step: Step) -> None:
    """Wait until the hosts have restarted what the step concerns, and the cluster is whole."""
    _request_step(config, hosts, step)
    # After an interruption, some hosts may lack the password that the others already use.
    if step.stage >= Stage.USE or not _is_password_changing(config):
        _wait_for(lambda: _unrest(config))


def _request_step(config: Config, hosts: tuple[Host, ...], step: Step) -> None:
    def ask(host: Host) -> str:
        try:
            report = Agents(_site(config)).call(host.profile, "rotate", step)
        except InvalidRequest as error:
            return error.message
        return "" if _stage_of(report, step.password) >= step.stage else f"{host.name} is busy."

    def complaint() -> str:
        with ThreadPoolExecutor(len(hosts)) as threads:
            return next(filter(None, list(threads.map(ask, hosts))), "")

    _wait_for(complaint)


def _refusing_password(site: Site, password: str) -> str:
    """Empty once the primary accepts it. Standbys that were connected before stream regardless."""
    primary = primary_of(*Agents(site).survey())
    if primary is None:
        return "The database has no primary."
    try:
        place = Source(site, primary.address).conninfo("objstore rotation")
        psycopg.connect(place, password=password).close()
    except psycopg.OperationalError:
        return f"PostgreSQL on {primary.name} does not accept the new password."
    return ""


def _is_password_changing(config: Config) -> bool:
    reports = Agents(_site(config)).survey()[1].values()
    return any(report.password and report.password.stage is Stage.USE for report in reports)


def _unrest(config: Config) -> str:
    """Why no server should be restarted now; empty if the cluster is whole."""
    roster, reports = Agents(_site(config)).survey()
    if down := [host.name for host in roster.hosts if host.name not in reports]:
        return f"{down[0]} does not answer."
    if primary_of(roster, reports) is None:
        return "The database has no primary."
    if not _has_final_members(roster, reports):
        return "The members are still changing."
    # A stalled standby still reports that it streams.
    served = {
        one.name for report in reports.values() for one in report.standbys if one.is_streaming
    }
    for host in roster.members:
        report = reports[host.name]
        if not (report.is_primary or (report.is_streaming and host.name in served)):
            return f"The standby on {host.name} is not streaming."
        if report.health and report.health.faults:
            return next(iter(report.health.faults.values()))
    return ""


def _has_final_members(roster: Roster, reports: dict[str, Report]) -> bool:
    if selection.recruit(roster, reports):
        return False
    if len(roster.members) < selection.MEMBERS:
        return len(roster.voters) == 1
    return not roster.anchor and len(roster.voters) == len(roster.members) == selection.MEMBERS


def _wait_for(complaint: Callable[[], str]) -> None:
    last = ""

    def is_over() -> bool:
        nonlocal last
        last = complaint()
        return not last

    try:
        wait_until(is_over, what="", timeout_s=_STEP_WITHIN_S, every_s=0.5)
    except NotInTime:
        raise InvalidRequest(
            f"The rotation is unfinished, and the former password may still work. {last} Remove"
            " the cause, and run `objstore cluster rotate-password` again."
        ) from None


def _still_accepting(site: Site, former: Membership) -> Iterator[str]:
    """Try the former credentials on each of this cluster's servers."""
    context = certificates.client_context(former)
    context.load_verify_locations(cadata=certificates.authority_pem(site.membership))
    for host in site.stored_roster().hosts:
        ports = [host.profile.agent_port]
        ports += [members.PATRONI_PORT] if host.is_member else []
        ports += [members.ETCD_CLIENT_PORT, members.ETCD_PEER_PORT] if host.runs_etcd else []
        for port in ports:
            connection = http.client.HTTPSConnection(
                host.address, port, context=context, timeout=10
            )
            with closing(connection), suppress(OSError, http.client.HTTPException):
                connection.request("GET", "/version")
                connection.getresponse()
                yield f"Port {port} of {host.name} accepts the former certificates."
        if host.is_member:
            yield from _accepting_password(replace(site, membership=former), host)


def _accepting_password(former: Site, host: Host) -> Iterator[str]:
    password = former.membership.password
    with suppress(psycopg.OperationalError):
        place = Source(former, host.address).conninfo("objstore rotation")
        psycopg.connect(place, password=password).close()
        yield f"PostgreSQL on {host.name} accepts the former password."
    client = redis.Redis(
        host.address,
        REDIS_PORT,
        password=password,
        socket_timeout=10,
        ssl=former.uses_tls,
        ssl_cert_reqs="none",
        ssl_check_hostname=False,
    )
    with client, suppress(redis.RedisError, OSError):
        client.ping()
        yield f"Redis on {host.name} accepts the former password."
