"""`objstore reconcile`: takes in what the drives have and the database lacks."""

from __future__ import annotations

import fcntl
import json
from argparse import SUPPRESS
from typing import Any

from django.core.management import call_command
from django.core.management.base import CommandError, CommandParser
from django.db import connections

from buckets import conflicts
from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.settings import values
from objstore_core.django_helpers.commands import ACTOR, StoreCommand
from objstore_site import locks
from objstore_site.failover.client import primary_of
from objstore_site.failover.merge_trigger import merge_lock
from objstore_site.failover.site import Site
from objstore_site.home.directory import Home
from objstore_site.management.commands.rebuild import home_drives, run_beside_own_database
from objstore_site.recovery import lost_database, procedure, report, restore, unattended
from objstore_site.recovery.cluster import DAMAGE_FOUND, FromOwnCopy, flush_journal
from objstore_site.system.complaint import Complaint
from storage_nodes.cluster import holds
from storage_nodes.journal.checking.database import require_intact
from storage_nodes.journal.checking.sources import Directories

_NOTHING_NEWER = "The database has everything that the drives have. Nothing was changed."
_INCOMPLETE = "The database is reconciled, but not all of its objects were found."
_IS_IN_USE = """
SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database()
                  AND pid <> pg_backend_pid() AND starts_with(application_name, 'objstore'))
"""
_AUDIT = (
    "INSERT INTO audit (actor, action, subject, detail) VALUES (%s, 'cluster.reconcile', %s, %s)"
)


class Command(StoreCommand):
    help = "Take in data that is newer than the database, or give it up"
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument(
            "--drive",
            metavar="PATH",
            action="append",
            type=values.path,
            help="a drive's directory; may be repeated. Default: all drives of this home",
        )
        parser.add_argument(
            "--node",
            metavar="URL",
            action="append",
            default=[],
            help="another host that runs `objstore rebuild --serve`; may be repeated",
        )
        parser.add_argument(
            "--accept-gaps",
            action="store_true",
            help="continue even if journal files are missing; their changes are lost",
        )
        direction = parser.add_mutually_exclusive_group()
        direction.add_argument(
            "--no-roll-forward",
            action="store_true",
            help="for a database that was restored to an earlier time on purpose: take in only"
            " later access changes and locks",
        )
        parser.add_argument(
            "--restore-access",
            action="store_true",
            help="with --no-roll-forward, leave out the access changes too",
        )
        direction.add_argument(
            "--discard",
            action="store_true",
            help="keep the database as it is, and the files that it does not know in quarantine",
        )
        direction.add_argument(
            "--reopen",
            metavar="BUCKET",
            help="in a running store, reopen a bucket that a conflict has closed",
        )
        direction.add_argument(
            "--reopen-tenant", metavar="TENANT", help="reopen all such buckets of a tenant"
        )
        parser.add_argument("--dry-run", action="store_true", help="only say what would change")
        parser.add_argument(
            "--yes", action="store_true", help="confirm that a highly available cluster may pause"
        )
        parser.add_argument("--json", action="store_true", help="print one JSON document")
        # For `cluster recover`, whose copy of a standby always begins a new history.
        parser.add_argument("--from-standby", action="store_true", help=SUPPRESS)
        # For the runner of a cluster's primary.
        parser.add_argument("--automatic", action="store_true", help=SUPPRESS)

    def handle(self, *args: Any, **options: Any) -> None:
        if options["restore_access"] and not options["no_roll_forward"]:
            raise CommandError("--restore-access needs --no-roll-forward.")
        try:
            site = Site.of(config())
            if options["reopen"] is not None or options["reopen_tenant"] is not None:
                self._reopen(options)
            elif "DATABASE_URL" in config().explicit and config().database.url:
                self._reconcile(options)
            elif site and site.membership.is_ha:
                self._in_cluster(site, options)
            else:
                home = Home(config().home)
                restore.refuse_other_owner(home.database)
                if not strict_paths.exists(home.database / "PG_VERSION"):
                    raise CommandError(f"{home.path} has no database. Run `objstore rebuild`.")
                home.prepare()
                home.lock()
                run_beside_own_database(home)
        except StoreError as error:
            raise CommandError(error.message) from None
        except Complaint as error:
            raise CommandError(str(error)) from None

    def _reopen(self, options: dict[str, Any]) -> None:
        if any(options[name] for name in ("drive", "node", "accept_gaps", "dry_run")):
            raise CommandError("Reopening takes no --drive, --node, --accept-gaps or --dry-run.")
        if not config().database.url:
            raise CommandError(f"No store is running in {config().home}. Start it first.")
        is_tenant = options["reopen"] is None
        name = options["reopen_tenant" if is_tenant else "reopen"]
        names = conflicts.reopen(name, is_tenant=is_tenant, actor=ACTOR)
        text = f"Reopened {', '.join(names)}."
        self.stdout.write(json.dumps({"reopened": names}) if options["json"] else text)

    def _reconcile(self, options: dict[str, Any]) -> None:
        paths = options["drive"] or home_drives(config().home)
        directories, refused = restore.open_drives(paths, options["node"])
        cause = procedure.AUTOMATIC if options["automatic"] else procedure.RECONCILE
        plan = procedure.Plan(
            cause=procedure.STANDBY if options["from_standby"] else cause,
            goes_back=options["no_roll_forward"],
            restores_access=options["restore_access"],
            accepts_gaps=options["accept_gaps"],
            discards=options["discard"],
        )
        connections.close_all()
        with conninfo.connect(config().database, "reconcile", autocommit=True) as connection:
            if connection.execute(_IS_IN_USE).fetchall()[0][0]:
                raise CommandError("The store is still running. Stop it on every host first.")
            if connection.execute("SELECT to_regclass('drive')").fetchone() == (None,):
                raise CommandError("The database is empty. Run `objstore rebuild`.")
            call_command("migrate", interactive=False, verbosity=0, skip_checks=True)
            result = procedure.Result()
            is_needed = procedure.is_needed(connection, directories, plan)
            if is_needed:
                with procedure.refusing_damage():
                    require_intact(Directories(directories))
                result = procedure.run(connection, directories, plan, dry_run=options["dry_run"])
            if result.outcome:
                detail = json.dumps({"discard": plan.discards, "gaps": result.gaps})
                connection.execute(_AUDIT, (ACTOR, plan.cause, detail))
        if options["json"]:
            document = {"changed": result.outcome is not None, "drives_refused": refused}
            self.stdout.write(json.dumps(report.to_dict(result) | document, indent=2))
        else:
            lines = [f"Not a usable drive: {path}: {why}" for path, why in refused.items()]
            lines += report.lines(result) if is_needed else [_NOTHING_NEWER]
            lines += ["Nothing was changed."] if is_needed and options["dry_run"] else []
            self.stdout.write("\n".join(lines))
        if result.outcome and result.outcome.is_incomplete:
            raise CommandError(_INCOMPLETE, returncode=DAMAGE_FOUND)

    def _in_cluster(self, site: Site, options: dict[str, Any]) -> None:
        """All hosts pause, as for any recovery, and the standbys are cloned again."""
        if options["drive"] or options["node"]:
            raise CommandError("In a highly available cluster, each host offers its own drives.")
        if options["no_roll_forward"]:
            raise CommandError(
                "In a highly available cluster, use `objstore backup restore --to TIME`."
            )
        site.directory.mkdir(mode=0o711, exist_ok=True)
        with merge_lock(site).open("w") as lock:
            if not locks.try_lock(lock.fileno()):
                if options["automatic"]:
                    return
                self.stderr.write("A merge is already running on this host. Waiting for it.")
                fcntl.flock(lock, fcntl.LOCK_EX)
                unattended.wait_for_primary(site)
            survey = lost_database.Survey.take(site)
            if options["automatic"]:
                unattended.merge(survey, self.stderr.write)
            else:
                self._on_primary(survey, options)

    def _on_primary(self, survey: lost_database.Survey, options: dict[str, Any]) -> None:
        site, primary = survey.site, primary_of(survey.roster, survey.reports)
        if primary is None and (busy := survey.roster.recovering):
            raise CommandError(
                f"The cluster is paused for a merge or recovery on {busy}. Wait for it or, if it"
                " was killed, run `objstore cluster recover` there."
            )
        if primary is None:
            raise CommandError(
                "No primary is running. Start the hosts, or run `objstore cluster recover`."
            )
        if primary.name != site.name:
            raise CommandError(f"Run this on {primary.name}, which has the primary database.")
        hold = holds.current()
        if not hold.ahead:
            text = f"No drive is known to have newer data. {hold.problem} {hold.fix}".strip()
            self.stdout.write(json.dumps({"changed": False}) if options["json"] else text)
            return
        pause = "All hosts would pause while that data is taken in."
        plan = f"{hold.problem} {pause} {hold.loss}".strip()
        if options["dry_run"]:
            document = {"changed": False, **hold.to_dict()}
            self.stdout.write(json.dumps(document) if options["json"] else plan)
            return
        if not options["yes"]:
            raise CommandError(f"{plan} {survey.precautions}")
        flags = [name for name in ("accept_gaps", "discard", "json") if options[name]]
        source = FromOwnCopy(options=[f"--{name.replace('_', '-')}" for name in flags])
        flush_journal()
        connections.close_all()
        lost_database.recover(survey, source, self.stderr.write)
        self.stdout.write(source.report)
        if source.found_damage:
            raise CommandError(_INCOMPLETE, returncode=DAMAGE_FOUND)
