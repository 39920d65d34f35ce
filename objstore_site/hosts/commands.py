"""The verbs of `objstore cluster` that change or recover a cluster's hosts."""

from __future__ import annotations

import argparse
import os
import sys
import time
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import OperationalError

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.jobs.progress_bar import wait_with_progress
from objstore_core.tenants import audit
from objstore_site.failover import conversion, members
from objstore_site.failover.site import Site
from objstore_site.home import membership, record
from objstore_site.hosts import maintenance, removal, shared_settings
from objstore_site.keys import cluster_password
from objstore_site.recovery import lost_database as recovery
from objstore_site.recovery.cluster import (
    DAMAGE_FOUND,
    FromBackup,
    FromOwnCopy,
    journaling_own_copy,
    salvaging,
)
from objstore_site.system import network
from storage_nodes.cluster import restarts
from storage_nodes.models import Drive

# Gateways read the nodes' states once a second.
_GATEWAYS_NOTICE_S = 3.0


def declare(command: NounCommand) -> None:
    """Add the verbs to `objstore cluster`."""
    command.verb("enable-ha", _enable_ha, "Make a running cluster highly available.")
    remove = command.verb(
        "remove-host", partial(_remove_host, command), "Remove a host, its drives and membership."
    )
    remove.add_argument("host", help="its name or address")
    remove.add_argument(
        "--force", action="store_true", help="remove a host that is down even if data is lost"
    )
    remove.add_argument(
        "--rotate-password",
        action=argparse.BooleanOptionalAction,
        help="then replace the cluster's password, which the host knows; default: if possible",
    )
    maintenance.declare(command)
    command.verb(
        "set-address", _set_address, "Change this host's address, from its next start."
    ).add_argument("address", help="an IP address or a host name")
    command.verb(
        "prepare-restart",
        _prepare_restart,
        "Migrate the database, and have all gateways stop using this host's drives.",
    ).add_argument(
        "--force",
        action="store_true",
        help="do not wait until the database can do without this host",
    )
    settings = command.verb("settings", _settings, "Show or change the remembered settings.")
    settings.add_argument(
        "assignments",
        nargs="*",
        metavar="KEY=VALUE",
        help="Settings to remember, as in s3.region=eu-1.",
    )
    settings.add_argument(
        "--unset",
        action="append",
        default=[],
        metavar="KEY",
        help="Forget a setting; may be repeated.",
    )
    _declare_recover(command)
    command.verb(
        "patronictl", _patronictl, "Run Patroni's own command line on this member."
    ).add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="ARGUMENT",
        help="Passed to patronictl unchanged.",
    )


def _declare_recover(command: NounCommand) -> None:
    verb = command.verb("recover", _recover, "Give a cluster that lost its database a new one.")
    verb.add_argument(
        "--from",
        dest="source",
        choices=(recovery.STANDBY, recovery.JOURNAL, recovery.BACKUP),
        help="default: this host's standby if it has one, and otherwise the journal",
    )
    verb.add_argument(
        "--yes", action="store_true", help="confirm that the hosts that do not answer are stopped"
    )
    verb.add_argument(
        "--host",
        action="append",
        default=[],
        metavar="ADDRESS",
        help="a running host that this one does not know; may be repeated",
    )
    verb.add_argument("--accept-gaps", action="store_true", help="as for `objstore rebuild`")
    verb.add_argument("--without-keys", action="store_true", help="as for `objstore rebuild`")


def _site() -> Site:
    if (site := Site.of(config())) is None:
        raise CommandError(
            "This needs a cluster with the embedded database. `objstore cluster init` makes one."
        )
    return site


def _say(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def _enable_ha(options: Options) -> Answer:
    used = Drive.objects.exclude(state=Drive.State.REMOVED).values_list("node__name", flat=True)
    nodes = set(used)
    site = _site()
    audit.record(ACTOR, "cluster.enable_ha", site.name)
    roster = conversion.enable(site, nodes, _say)
    names = [host.name for host in roster.members]
    if options["json"]:
        return {"members": names, "survives_a_host": not roster.anchor}
    if roster.anchor:
        return f"PostgreSQL runs under Patroni on {', '.join(names)}. Failover needs three members."
    return f"The cluster is highly available. Its members are {', '.join(names)}."


def _remove_host(command: NounCommand, options: Options) -> Answer:
    name = options["host"].strip()
    site, wanted, rotates = Site.of(config()), options["rotate_password"], False
    if wanted is not False:
        try:
            site, rotates = cluster_password.prepare(site, _say, leaving=name), True
        except InvalidRequest as error:
            if wanted:
                raise CommandError(
                    f"Nothing was removed, because the password cannot be rotated. {error.message}"
                    " To remove the host now, leave out --rotate-password."
                ) from None
            tell = command.confirm if command.can_ask(options) else _say
            tell(f"The host will keep its access to the database. {error.message}")
            site = Site.of(config())  # an interrupted rotation may have moved on
    removed = removal.remove_host(
        site, name, force=options["force"], wait=wait_with_progress, actor=ACTOR, say=_say
    )
    is_rotated = rotates and _rotate_after_removal(command, name)
    warning = _what_a_removed_host_knows(site, is_rotated=is_rotated)
    if options["json"]:
        _say(warning)
        return {"host": name, "drives": removed, "password_rotated": is_rotated}
    done = f"{name} is removed, with its drives. `objstore cluster status` shows any repairs."
    return f"{done}\n{warning}"


def _rotate_after_removal(command: NounCommand, name: str) -> bool:
    """A failure sets the command's exit status, and leaves it to report the removal."""
    _say(
        f"{name} is removed. Rotating the cluster's password. If this is interrupted, run"
        " `objstore cluster rotate-password`."
    )
    try:
        maintenance.rotate_password(_site())
    except (StoreError, OperationalError) as error:
        reason = (
            error.message
            if isinstance(error, StoreError)
            else "The database cannot be used. Once it can, run `objstore cluster rotate-password`."
        )
        command.failure = (f"{name} is removed, but the password is not rotated. {reason}", 1)
        return False
    return True


def _what_a_removed_host_knows(site: Site | None, *, is_rotated: bool) -> str:
    keys = "the store's keys: wipe its home, or rotate them with `objstore keys --help`."
    if strict_paths.exists(
        config().home.joinpath(record.FILE)
    ):  # `objstore server` has made this home
        keys += (
            " If the hosts are listed in their command, its secret lets the host in again. To shut"
            " it out, first restart all others with a new secret and root password, and only"
            " then rotate the cluster's password and the keys."
        )
    if is_rotated:
        return f"The cluster's password is rotated. The host still knows {keys}"
    if site is None:
        password = "the passwords of your PostgreSQL and Redis: change them"
    else:
        first = "" if site.membership.is_ha else "`objstore cluster enable-ha` and then "
        password = (
            f"the cluster's password: run {first}`objstore cluster rotate-password` on a remaining"
            " host"
        )
    return f"The host still knows {password}. It also knows {keys}"


def _prepare_restart(options: Options) -> Answer:
    if (host := membership.read(config().home)) is None:
        raise CommandError("This host belongs to no cluster.")
    if not options["force"]:
        maintenance.wait_until_dispensable(Site(config(), host).name)
    call_command("migrate", interactive=False, verbosity=0, skip_checks=True)
    restarts.announce(Site(config(), host).profile.nodes, actor=ACTOR)
    time.sleep(_GATEWAYS_NOTICE_S)
    minutes = restarts.NOTICE.total_seconds() / 60
    return f"Restart `objstore run` on this host within {minutes:.0f} minutes."


def _set_address(options: Options) -> Answer:
    if (host := membership.read(config().home)) is None:
        raise CommandError("This host belongs to no cluster.")
    address = network.own_address(options["address"])
    membership.write(config().home, replace(host, address=address))
    if options["json"]:
        return {"address": address}
    return f"Now restart `objstore run`. The other hosts then learn the address {address}."


def _settings(options: Options) -> Answer:
    if membership.read(config().home) is None:
        raise CommandError("This host belongs to no cluster. Use flags or a configuration file.")
    assignments, unset = options["assignments"], options["unset"]
    if not config().database.url and (shared := shared_settings.shared_keys(assignments, unset)):
        raise CommandError(f"{shared[0]} is kept in the database. Start `objstore run` first.")
    if assignments or unset:
        shared_settings.change(config(), assignments, unset, actor=ACTOR)
        _say("A host takes on the change when it starts. Restart the hosts one at a time.")
    if config().database.url:
        with suppress(OperationalError):
            return shared_settings.listing(config())
    _say("The database is not running, so these are only this host's own settings.")
    return shared_settings.own_listing(config())


def _choose_source(survey: recovery.Survey, wanted: str | None) -> str:
    damaged = survey.damaged_primary
    if not damaged and survey.has_database:
        raise CommandError("The cluster's database is running, so there is nothing to recover.")
    if damaged not in ("", survey.site.name):
        raise CommandError(f"Run this on {damaged}, whose damaged database has the last changes.")
    if wanted == recovery.STANDBY and survey.own_damage:
        raise CommandError("This host's copy of the database is damaged. Leave out --from.")
    return wanted or survey.best_source()


def _recover(options: Options) -> Answer:
    survey = recovery.Survey.take(_site(), [network.normalize(one) for one in options["host"]])
    chosen = _choose_source(survey, options["source"])
    if (objection := survey.objection()) and not options["source"]:
        raise CommandError(f"{objection} To recover here all the same, give a source with --from.")
    if not options["yes"]:
        plan = [f"This would recover the database from the {chosen}, on this host."]
        if chosen == recovery.STANDBY and (current_at := survey.site.recorded_time("current")):
            when = datetime.fromtimestamp(current_at, UTC)
            plan.append(f"Its copy was last known to be current at {when:%Y-%m-%d %H:%M:%S} UTC.")
        if chosen != recovery.JOURNAL:
            plan.append("It would be rolled forward from the journal on the drives that answer.")
        if survey.missing:
            plan.append(
                "Writes, revocations and locks that only the missing hosts have do not apply until"
                " they return and `objstore reconcile` takes them in."
            )
        raise CommandError(" ".join(filter(None, [*plan, objection, survey.precautions])))
    flags = [name for name in ("accept_gaps", "without_keys") if options[name]]
    if chosen == recovery.STANDBY and not survey.has_own_copy:
        raise CommandError("This host has no copy of the database.")
    backup = FromBackup(accept_gaps=options["accept_gaps"])
    gaps = ["--accept-gaps"] if options["accept_gaps"] else []
    own = FromOwnCopy(options=["--from-standby", *gaps])
    sources: dict[str, recovery.Source] = {
        recovery.STANDBY: own,
        recovery.JOURNAL: recovery.from_journal([f"--{one.replace('_', '-')}" for one in flags]),
        recovery.BACKUP: backup,
    }
    salvage = salvaging(_say, accept_gaps=options["accept_gaps"]) if survey.own_damage else None
    if not (salvage or chosen == recovery.STANDBY):
        salvage = journaling_own_copy(survey, _say, accept_gaps=bool(gaps))
    roster = recovery.recover(
        survey, sources[chosen], _say, salvage=salvage, accept_gaps=bool(gaps)
    )
    if report := backup.report or own.report:
        _say(report)
    missing = [host.name for host in survey.missing]
    if backup.found_damage or own.found_damage:
        raise CommandError(
            "The database is recovered, but not all of its objects were found.",
            returncode=DAMAGE_FOUND,
        )
    if options["json"]:
        return {"source": chosen, "epoch": roster.epoch, "missing": missing}
    is_running = survey.site.name in survey.reports
    start = "The hosts start again" if is_running else "Start `objstore run` here"
    lines = [f"Recovered from the {chosen}. {start}; then run `objstore cluster verify`."]
    if missing:
        names = ", ".join(missing)
        lines.append(f"Rejoin these hosts, or remove them with `cluster remove-host`: {names}.")
    return "\n".join(lines)


def _patronictl(options: Options) -> Answer:
    file = members.patroni_file(config())
    if not (_site().membership.is_ha and strict_paths.exists(file)):
        raise CommandError("Patroni does not run on this host.")
    program = "from patroni.ctl import ctl; ctl(prog_name='objstore cluster patronictl')"
    os.execv(
        sys.executable, [sys.executable, "-P", "-c", program, "-c", str(file), *options["words"]]
    )
