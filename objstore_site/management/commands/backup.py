"""`objstore backup`: create, list, verify and restore database backups."""

from __future__ import annotations

import json
import shutil
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

from django.core.management.base import CommandError
from django.db import DatabaseError

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import BackupDamaged, BackupError, ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.settings import values
from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import (
    ACTOR,
    Answer,
    NounCommand,
    Options,
    plain_errors,
    table,
)
from objstore_core.jobs import instance
from objstore_core.tenants import audit
from objstore_features.backup import (
    archiver,
    base_backup,
    catalog,
    local_trash,
    maintenance,
    restore_test,
    status,
)
from objstore_features.backup.catalog import time_text
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.destinations.opening import (
    find_backups,
    open_destination,
    uses_drives,
)
from objstore_features.backup.models import BackupState
from objstore_features.backup.postgres import primary as primaries
from objstore_site.failover.site import Site
from objstore_site.management.commands.rebuild import home_drives
from objstore_site.preparation import new_copy
from objstore_site.recovery import file_copy, last_changes, report, restore
from objstore_site.recovery import lost_database as recovery
from objstore_site.recovery.cluster import (
    DAMAGE_FOUND,
    FromBackup,
    flush_journal,
    journaling_own_copy,
)
from objstore_site.running import servers_file
from objstore_site.system.complaint import Complaint
from storage_nodes.cluster.status_text import size_text

_MAX_HOLD_S = 7 * 86_400
_START = "Start the store, then"
_RESTARTED = "The hosts that were running start again by themselves. Then"


class Command(NounCommand):
    help = "Create, list, verify and restore backups of the database, or hold files for a copy."
    _verdict = ""

    def verbs(self) -> None:
        self.verb("create", self.create, "Back up the database now, and test the backup.")
        _add_places(self.verb("list", self.list, "Show the backups and the times they cover."))
        verify = self.verb("verify", self.verify, "Test a backup by restoring it to scratch space.")
        verify.add_argument("id", nargs="?", help="the backup's id; default: the newest")
        _add_places(verify)
        parser = self.verb("restore", self.restore, "Restore the database of a stopped store.")
        parser.add_argument(
            "--to",
            metavar="TIME",
            type=parse_time,
            help="such as 2026-03-01T14:30:00Z or '20m ago'; UTC unless it has an offset."
            " Default: the present, by rolling forward from the journal",
        )
        parser.add_argument(
            "--restore-access",
            action="store_true",
            help="with --to, also take keys, users and permissions back, even revoked ones",
        )
        parser.add_argument(
            "--accept-gaps",
            action="store_true",
            help="continue even if journal files are missing; their changes are lost",
        )
        parser.add_argument("--backup", metavar="ID", help="start from this backup")
        parser.add_argument(
            "--into",
            metavar="DIRECTORY",
            type=values.path,
            help="create this data directory instead of replacing the embedded database",
        )
        parser.add_argument("--dry-run", action="store_true", help="only say what would be done")
        parser.add_argument(
            "--yes", action="store_true", help="confirm that a highly available cluster may pause"
        )
        _add_places(parser)
        _add_hold_options(
            self.verb("hold", self.hold, "Keep all files in place while a program copies them.")
        )
        release = self.verb(
            "release", self.release, "End a hold. It fails if the hold ended early."
        )
        release.add_argument("id", type=UUID, help="what `backup hold --for` printed")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            if options.get("program"):
                self._run_under_hold(options)
            else:
                super().handle(*args, **options)
        except (Complaint, OSError) as error:
            raise CommandError(str(error)) from None
        except KeyboardInterrupt:
            raise CommandError("Interrupted.") from None
        if self._verdict:
            raise CommandError(self._verdict, returncode=DAMAGE_FOUND)

    def hold(self, options: Options) -> Answer:
        if options["duration_s"] is None:
            raise CommandError("Give a program after --, or a duration with --for.")
        _require_running()
        holder = file_copy.Holder(options["wait"], self.stderr.write)
        holder.hold_for(options["duration_s"])
        return {"id": holder.id} if options["json"] else str(holder.id)

    def _run_under_hold(self, options: Options) -> None:
        """Standard output is the program's alone, and may be an archive."""
        name = options["program"][0]
        if options["duration_s"] or options["json"]:
            raise CommandError("With a program, give neither --for nor --json.")
        if shutil.which(name) is None:
            raise CommandError(f"{name} is not an executable program.")
        _require_running()
        with plain_errors():
            code = file_copy.Holder(options["wait"], self.stderr.write).run(options["program"])
        if code:
            raise CommandError(f"The hold lasted, and {name} exited with {code}.", returncode=code)

    def release(self, options: Options) -> Answer:
        _require_running()
        file_copy.release(options["id"])
        return "The hold lasted until now, and is released."

    def create(self, options: Options) -> Answer:
        _require_running()
        restore.refuse_other_owner(servers_file(config().home))
        _refuse_in_copy()
        with local_trash.as_scratch_space():
            entry = base_backup.create(_never_stop)
        audit.record(ACTOR, "backup.create", entry.id)
        if options["json"]:
            return entry.to_dict()
        size = size_text(entry.manifest.stored_bytes)
        return f"Backup {entry.id} ({size}) is stored and has passed its restore test."

    def list(self, options: Options) -> Answer:
        current = _status(options)
        with _destination(options, is_running=current is not None) as destination:
            is_unused = current is not None and not BackupState.load().destination
            found = catalog.Catalog((), [], {})
            if uses_drives() or not is_unused:
                found = catalog.read(destination)
            else:
                with suppress(BackupError):  # its folder is created with the first backup
                    found = catalog.read(destination)
        problems = [f"{place}: {why}" for place, why in destination.unreachable.items()]
        problems += found.damaged.values()
        if options["json"]:
            return {
                "destination": destination.description,
                "status": current and asdict(current),
                "backups": [entry.to_dict() for entry in found.entries],
                "problems": problems,
            }
        lines = [f"Destination: {destination.description}"]
        if current is not None:
            lines += [current.message, *current.errors]
            if current.wal_unavailable:
                lines.append(f"No WAL is archived between backups. {current.wal_unavailable}")
        rows = [
            {
                "id": entry.id,
                "state": entry.state,
                "restorable_from": time_text(entry.manifest.finished),
                "until": entry.until and time_text(entry.until),
                "size": size_text(entry.manifest.stored_bytes),
            }
            for entry in found.entries
        ]
        return "\n".join([*lines, *problems, "", table(rows) if rows else "There are no backups."])

    def verify(self, options: Options) -> Answer:
        restore.refuse_other_owner(servers_file(config().home))
        is_running = _status(options) is not None
        with _destination(options, is_running=is_running) as destination:
            if not is_running or new_copy.shares_backups(config()):
                destination.is_writable = False
                return self._verify(destination, options)
            destination.wait_until_owner(_never_stop)
            with (
                primaries.connect() as primary,
                primary.lock(maintenance.LOCK, _never_stop, base_backup.LOCK_WAIT_S) as is_held,
            ):
                if not is_held:
                    raise CommandError("Another backup is in progress.")
                answer = self._verify(destination, options)
                maintenance.run(primary, destination, _never_stop)
                return answer

    def _verify(self, destination: Destination, options: Options) -> Answer:
        found = catalog.read(destination)
        if not found.entries:
            raise CommandError("There are no backups.")
        entry = found.get(options["id"]) if options["id"] else found.entries[-1]
        try:
            versions = restore_test.run(destination, entry.id, _never_stop, replay_all=True)
        except BackupDamaged as error:
            self._verdict = f"Backup {entry.id} failed its restore test."
            failed = {"id": entry.id, "passed": False, "error": error.message}
            return failed if options["json"] else error.message
        if options["json"]:
            return {"id": entry.id, "passed": True, "versions": versions}
        return f"Backup {entry.id} passed its restore test, with {counted(versions, 'version')}."

    def restore(self, options: Options) -> Answer:
        if options["restore_access"] and not options["to"]:
            raise CommandError("--restore-access needs --to.")
        site = Site.of(config())
        is_managed = site and site.membership.is_ha and "DATABASE_URL" not in config().explicit
        if site and is_managed and not options["into"]:
            return self._restore_cluster(site, options)
        data = options["into"] or restore.lock_stopped_home()
        if options["into"] and (strict_paths.exists(data) or not strict_paths.is_dir(data.parent)):
            raise CommandError("--into needs a new directory whose parent exists.")
        directories, refused = restore.open_drives(_paths(options), options["node"])
        previous: last_changes.Previous | None = None
        if not options["into"]:
            previous = last_changes.embedded(data)
        elif not is_managed:  # `_restore_cluster` flushes the journal itself
            previous = last_changes.external(config().database)
        result = restore.restore_into(
            data,
            directories,
            to=options["to"],
            backup_id=options["backup"],
            dry_run=options["dry_run"],
            restore_access=options["restore_access"],
            accept_gaps=options["accept_gaps"],
            previous=previous,
            say=(lambda text: None) if options["json"] else self.stdout.write,
        )
        result.drives_refused = refused
        outcome = result.outcome
        if outcome and outcome.collection_paused:
            self._verdict = "The database is restored, but not all of its objects were found."
        if options["json"]:
            return {**_document(result), "dry_run": options["dry_run"]}
        return _describe(result)

    def _restore_cluster(self, site: Site, options: Options) -> Answer:
        if options["drive"]:
            raise CommandError("In a highly available cluster, each host offers its own drives.")
        survey, salvage = recovery.Survey.take(site), None
        if not options["accept_gaps"]:
            survey.require_newest()  # before the plan is shown
        source = FromBackup(
            to=options["to"],
            backup_id=options["backup"],
            served=options["node"],
            restore_access=options["restore_access"],
            accept_gaps=options["accept_gaps"],
            as_json=options["json"],
        )
        if survey.has_database and options["to"]:
            archiver.archive_until(options["to"])
        preview = source.preview(survey, _paths(options))
        is_running = survey.has_database
        lost = report.written_since(options["to"]) if is_running and options["to"] else []
        plan = (
            f"Backup {preview.backup} restores to {time_text(preview.restored_to)}."
            f" {restore.describe_horizon(preview)} {preview.warning}"
        )
        missing = "" if is_running else last_changes.warning("no primary is running")
        preview.last_changes_warning = missing
        plan = " ".join([plan, *report.losses(lost), missing]).rstrip()
        if options["dry_run"]:
            document = {**_document(preview), "lost": lost, "dry_run": True}
            return document if options["json"] else plan
        if not options["yes"] and (survey.reports or survey.missing):
            raise CommandError(f"{plan} All hosts would pause and go back. {survey.precautions}")
        if is_running:
            flush_journal(is_required=not options["accept_gaps"])
        elif not options["accept_gaps"]:
            last_changes.require_clean_stop(site.home.database)
        if not is_running:
            salvage = journaling_own_copy(survey, self.stderr.write, accept_gaps=source.accept_gaps)
        recovery.recover(
            survey, source, self.stderr.write, salvage=salvage, accept_gaps=source.accept_gaps
        )
        if source.found_damage:
            self._verdict = "The database is restored, but not all of its objects were found."
        if options["json"]:
            return dict(json.loads(source.report), last_changes_warning=missing)
        text = f"{source.report}\n{missing}".rstrip()
        return text.replace(_START, _RESTARTED) if survey.reports else text


def parse_time(text: str) -> datetime:
    """An ISO 8601 time, in UTC unless it has an offset, or a duration followed by `ago`."""
    words = text.strip().upper()
    try:
        if words.endswith("AGO"):
            age_s = values.number(values.without_time_units(words[:-3].strip().lower()))
            return clock.now() - timedelta(seconds=age_s)
        found = datetime.fromisoformat(words.removesuffix("UTC").strip())
        return found.astimezone(UTC) if found.tzinfo else found.replace(tzinfo=UTC)
    except ValueError, OverflowError:
        raise ArgumentTypeError(
            f"expected a time such as 2026-03-01T14:30:00Z or '20m ago', not {text!r}"
        ) from None


def _require_running() -> None:
    if not config().database.url:
        raise CommandError(f"No store is running in {config().home}. Start it first.")


def _duration_s(text: str) -> float:
    with suppress(ValueError):
        if 1 <= (seconds := values.number(values.without_time_units(text))) <= _MAX_HOLD_S:
            return seconds
    raise ArgumentTypeError(f"expected a duration from 1s to 7d, not {text!r}")


def _add_hold_options(parser: ArgumentParser) -> None:
    parser.add_argument("program", nargs="*", help="after --, the backup program and its arguments")
    parser.add_argument(
        "--for",
        dest="duration_s",
        metavar="DURATION",
        type=_duration_s,
        help="for a program that runs elsewhere: hold this long, such as 2h, and print the id",
    )
    parser.add_argument(
        "--wait",
        metavar="DURATION",
        type=_duration_s,
        default=600.0,
        help="how long to wait for running jobs, the drives or the database; default: 10m",
    )


def _add_places(parser: ArgumentParser) -> None:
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


def _never_stop() -> None:
    """A command has no lease to lose."""


def _status(options: Options) -> status.Status | None:
    """None if there is no database to ask, or the drives were named."""
    if not config().database.url or options["drive"] or options["node"]:
        return None
    try:
        return status.current()
    except DatabaseError:
        return None


def _paths(options: Options) -> list[Path]:
    try:
        return options["drive"] or home_drives(config().home)
    except ConfigurationError:
        if options["node"] or not uses_drives():
            return []
        raise


@contextmanager
def _destination(options: Options, *, is_running: bool) -> Iterator[Destination]:
    opened = open_destination() if is_running else find_backups(_paths(options), options["node"])
    with opened as destination:
        yield destination


def _document(result: restore.Restored) -> dict[str, Any]:
    own = {
        name: value for name, value in vars(result).items() if name not in ("outcome", "recovered")
    }
    return report.to_dict(result.recovered) | own


def _describe(result: restore.Restored) -> str:
    lines = [f"Not a usable drive: {path}: {why}" for path, why in result.drives_refused.items()]
    details = report.lines(result.recovered)
    if result.outcome is None:
        return "\n".join([*lines, *details, result.warning, "Nothing was changed."])
    lines.append(f"Restored {result.data_directory} to {time_text(result.restored_to)}.")
    if result.old_data_directory:
        lines.append(f"The previous database is kept in {result.old_data_directory}.")
    warning = [] if result.warning == restore.ROLLS_FORWARD else [result.warning]
    if result.last_changes_warning:
        warning.append(result.last_changes_warning)
    return "\n".join([*lines, *details, *warning, f"{_START} run `objstore cluster verify`."])


def _refuse_in_copy() -> None:
    if new_copy.shares_backups(config()):
        raise CommandError(
            f"This store is a copy, and would change the original's backups. {instance.FIX}"
        )
