"""`objstore apply FILE`: create and change what a file declares."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError, CommandParser

from objstore_core.django_helpers.commands import StoreCommand, plain_errors, to_json
from objstore_features.namespace import membership
from objstore_features.namespace.directory import propagation
from objstore_site.declarations import applying, history, references

_SKIPPED_STATUS = 3


class Command(StoreCommand):
    help = (
        "Create and change the tenants, buckets, users, keys and event targets that a file"
        " declares. It deletes none. Exit status 3 means that some entries were skipped."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("file", metavar="FILE", help="YAML or JSON; - for standard input.")
        parser.add_argument("--dry-run", action="store_true", help="Only show the differences.")
        parser.add_argument(
            "--reactivate",
            action="store_true",
            help="Also restore revoked keys, and resume users and tenants, where the file says so.",
        )
        parser.add_argument("--json", action="store_true", help="Print one JSON document.")

    def handle(self, *args: Any, **options: Any) -> None:
        source = references.load(Path("/dev/stdin" if options["file"] == "-" else options["file"]))
        with plain_errors():
            report = applying.apply(
                source,
                history.History(source),
                dry_run=options["dry_run"],
                reactivate=options["reactivate"],
            )
            self.stdout.write(to_json(asdict(report)) if options["json"] else report.to_text())
            if report.changes and not report.dry_run:
                self._wait_for_cells()
        if report.skipped:
            raise CommandError("Some entries were skipped.", returncode=_SKIPPED_STATUS)

    def _wait_for_cells(self) -> None:
        here = membership.load()
        if here is not None and here.is_directory and (behind := propagation.propagate()):
            self.stderr.write(propagation.warning(behind))
