"""`manage.py rebuild`: the database of a store made anew from its drives alone.

With DATABASE_URL that database is filled, which must be migrated or new, and empty. Without, the
home's own embedded PostgreSQL is started for as long as it takes; `make run` then carries on.
"""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management import call_command
from django.core.management.base import CommandError, CommandParser

from objstore_core.base.config import config, environment
from objstore_core.base.errors import ConfigurationError, StoreError
from objstore_core.base.isolation import python_command
from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import StoreCommand
from objstore_features.events.recovery import restore_queue
from objstore_site.embedded.servers import LocalServers
from objstore_site.failover.site import Site
from objstore_site.home import location
from objstore_site.home.directory import Home
from objstore_site.home.drives import all_drives
from objstore_site.recovery import lost_database as recovery
from objstore_site.startup import copies
from objstore_site.system.complaint import Complaint
from storage_nodes.journal.rebuild.rebuilding import rebuild
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.server import serve
from storage_nodes.volumes import probe


class Command(StoreCommand):
    help = "Rebuild the metadata from the drives into an empty database"
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument(
            "--drive",
            metavar="PATH",
            action="append",
            type=Path,
            help="a drive's directory; may be repeated. Default: all drives of this home",
        )
        parser.add_argument(
            "--accept-gaps",
            action="store_true",
            help="continue even if journal files are missing; their changes are lost",
        )
        parser.add_argument(
            "--without-keys",
            action="store_true",
            help="do not restore access keys; use this if the master key is lost",
        )
        hosts = parser.add_mutually_exclusive_group()
        hosts.add_argument(
            "--serve",
            action="store_true",
            help="offer this host's drives to a rebuild on another host",
        )
        hosts.add_argument(
            "--node",
            metavar="URL",
            action="append",
            default=[],
            help="a host that runs --serve; may be repeated",
        )
        parser.add_argument("--json", action="store_true", help="print one JSON document")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            paths = options["drive"] or home_drives(config().home)
            copies.refuse_original_drives(config().home, paths)
            if options["serve"]:
                serve(paths, config().nodes, self.stderr.write)
                return
            if not config().database.url:
                self._with_own_database(accept_gaps=options["accept_gaps"])
                return
            call_command("migrate", interactive=False, verbosity=0, skip_checks=True)
            report = rebuild(
                config().database.url,
                paths,
                accept_gaps=options["accept_gaps"],
                without_keys=options["without_keys"],
                nodes=options["node"],
                finishers=[restore_queue],
            )
        except StoreError as why:
            raise CommandError(why.message) from None
        except Complaint as why:
            raise CommandError(str(why)) from None
        self.stdout.write(json.dumps(asdict(report), indent=2) if options["json"] else told(report))

    def _with_own_database(self, *, accept_gaps: bool) -> None:
        """Run ourselves again beside the home's own PostgreSQL."""
        home = Home(config().home)
        home.prepare()
        home.lock()
        site = Site.of(config())
        site = site if site and site.membership.is_ha else None
        if site:
            recovery.require_lost_database(site, accept_gaps=accept_gaps)
        run_beside_own_database(home)
        if site:
            recovery.adopt_new_database(site)


def run_beside_own_database(home: Home) -> None:
    """Run this command again while the locked home's PostgreSQL runs. Exits if that fails."""
    servers = LocalServers.of(config(), home)
    if servers.postgres is None:
        raise ConfigurationError("No database is configured. Set DATABASE_URL.")
    servers.redis = None
    servers.start()
    try:
        # Not through `cli`, which may take this DATABASE_URL for an application's.
        done = subprocess.run(
            [*python_command("objstore_site.manage"), *sys.argv[1:]],
            env=environment({"DATABASE_URL": servers.addresses().database_url}),
            check=False,
        )
    finally:
        servers.stop()
    if done.returncode:
        sys.exit(done.returncode)


def home_drives(home: Path) -> list[Path]:
    """Every drive of a home, whichever nodes it has now."""
    paths = copies.own_drives(home, all_drives(home), are_recorded=True)
    found = location.formatted(probe.responsive(paths))
    if not found:
        raise ConfigurationError(
            f"No drives found in {home / 'drives'}. Specify them with --drive."
        )
    return found


def told(report: Report) -> str:
    """The report for people: what counts first, what was not placed in full."""
    lines = [
        f"Rebuilt from {counted(report.drives_found, 'drive')}: snapshot {report.snapshot},"
        f" {counted(report.changes, 'change')} in {counted(report.segments_of_changes, 'file')},"
        f" up to {report.reached}.",
        "Rows: " + ", ".join(f"{each} {rows}" for each, rows in report.rows.items() if rows) + ".",
        f"{report.seconds} s, {report.objects_per_s:.0f} versions/s.",
        f"Access keys: {report.secrets}.",
        f"Shards: {report.shards_verified} verified, {report.shards_missing} missing (repair is"
        f" queued), {report.shards_moved} relocated, {report.shards_restored} from trash.",
    ]
    if report.events_queued:
        lines.append(f"Events: {report.events_queued} queued again; some may arrive twice.")
    for title, listed in (
        ("Missing drives", report.drives_missing),
        ("Directories that are not drives", report.directories_refused),
        ("Gaps in the journal", report.gaps),
        ("Corrupt journal files", report.damaged_journal_files),
        ("Unknown change kinds and tables (skipped)", report.unknown_kinds),
        ("Rows not restored (missing parent or duplicate name)", report.not_placed),
        ("Corrupt shards", report.shards_damaged),
        ("Segments recovered from another layout", report.layouts_adopted),
        ("Unreadable segments", report.segments_lost),
        ("Quarantined files", report.quarantined),
        ("Records without a journal entry", report.records_without_entry),
        ("Events that are not sent again", report.events_lost),
        ("Notes", report.notes),
    ):
        if listed:
            lines += ["", f"{title}:"]
            lines += [
                f"  {each}: {listed[each]}" if isinstance(listed, dict) else f"  {each}"
                for each in listed
            ]
    if report.versions_unreadable:
        lines.append(f"\nUnreadable: {counted(report.versions_unreadable, 'version')}.")
    return "\n".join(lines)
