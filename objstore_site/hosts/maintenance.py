"""The verbs of `objstore cluster` that upgrade the embedded servers or change their password."""

from __future__ import annotations

import sys

from django.core.management.base import CommandError
from django.db import connection

from objstore_core.base.config import config
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import audit
from objstore_site.embedded import programs
from objstore_site.failover import overview
from objstore_site.failover.site import Site
from objstore_site.failover.tested_members import TestedMembers
from objstore_site.home.directory import Home
from objstore_site.hosts import postgres_upgrade
from objstore_site.keys import cluster_password
from objstore_site.recovery.restore import refuse_other_owner
from objstore_site.system.complaint import Complaint
from objstore_site.system.waiting import NotInTime, wait_until

RESTART_WAIT_S = 300.0


def declare(command: NounCommand) -> None:
    """Add the verbs to `objstore cluster`."""
    command.verb(
        "rotate-password",
        _rotate_password,
        "Replace the cluster's password and the members' certificates while it serves.",
    )
    command.verb(
        "upgrade-postgresql",
        _upgrade_postgresql,
        "Fetch the newest minor release of the embedded PostgreSQL, or move to a major one.",
    ).add_argument(
        "--major",
        type=int,
        metavar="VERSION",
        help="convert the database to this version; the store does not serve meanwhile",
    )


def rotate_password(site: Site) -> None:
    # The audit record needs the database, which an interrupted rotation may have made unusable.
    cluster_password.finish_interrupted(site, _say)
    connection.close()  # the end of a rotation closes every session
    audit.record(ACTOR, "cluster.rotate_password", site.name)
    cluster_password.rotate(site, _say)


def wait_until_dispensable(name: str) -> None:
    """Before a restart: until the database would keep running without this host."""
    said = ""

    def is_dispensable() -> bool:
        nonlocal said
        found = overview.current(config())
        obstacle = found.restart_obstacle(name) if isinstance(found, TestedMembers) else ""
        if obstacle not in ("", said):
            _say(f"Waiting until the database can do without this host. {obstacle}")
        said = obstacle
        return not obstacle

    try:
        wait_until(is_dispensable, what="", timeout_s=RESTART_WAIT_S, every_s=1)
    except NotInTime:
        raise CommandError(
            f"The database would stop with this host. {said} Use --force to go on all the same."
        ) from None


def _say(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def _rotate_password(options: Options) -> Answer:
    rotate_password(cluster_password.prepare(Site.of(config()), _say))
    if options["json"]:
        return {"rotated": True}
    return "The password is rotated. Every server refuses the former one and its certificates."


def _upgrade_postgresql(options: Options) -> Answer:
    if "DATABASE_URL" in config().explicit and Site.of(config()) is None:
        raise CommandError("This store uses your own PostgreSQL, which objstore does not upgrade.")
    try:
        if options["major"] is None:
            return _fetch_minor_release(options)
        refuse_other_owner(Home(config().home).database)
        former = postgres_upgrade.upgrade(config(), options["major"], _say)
    except (Complaint, RuntimeError, OSError) as error:
        raise CommandError(str(error)) from None
    if options["json"]:
        return {"major": options["major"], "former": str(former)}
    return (
        f"The database has version {options['major']}, and the former one is kept in {former}."
        " Once the store runs again, take a new backup with `objstore backup create`."
    )


def _fetch_minor_release(options: Options) -> Answer:
    mark, site = Home(config().home).database / "PG_VERSION", Site.of(config())
    major = (
        int(mark.read_text())
        if strict_paths.exists(mark)
        else site and site.stored_roster().postgres_major
    )
    before, after = programs.update_postgresql(major or programs.POSTGRESQL)
    if options["json"]:
        return {"before": before, "version": after}
    if after == before:
        return f"This host has PostgreSQL {after}, the newest minor release on {programs.CHANNEL}."
    return f"PostgreSQL {after} replaces {before} when you restart `objstore run` on this host."
