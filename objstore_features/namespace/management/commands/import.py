"""`manage.py import REMOTE [BUCKET...]`."""

import json
import sys
from argparse import BooleanOptionalAction
from typing import Any

from django.core.management.base import CommandError, CommandParser

from objstore_core.base.errors import StoreError
from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import ACTOR, StoreCommand, table
from objstore_features.importing import iam_export, progress
from objstore_features.importing.description import describe
from objstore_features.namespace.importing import start
from objstore_features.replication.sending.report_text import DIFFERS, differs, report_text

# The exit status of --finish if all objects are here, but not all settings or identities.
SETTINGS_DIFFER = 4


class Command(StoreCommand):
    help = "Import buckets from a remote, as a job. Run it again to copy the difference."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("remote", help="The source's name, from `remote list`.")
        parser.add_argument(
            "buckets", metavar="bucket", nargs="*", help="A bucket's name; default: all buckets."
        )
        parser.add_argument(
            "--tenant", help="Owns the buckets; default: the remote's, or `default`."
        )
        parser.add_argument(
            "--wait",
            action=BooleanOptionalAction,
            default=True,
            help="Wait for the comparison (the default).",
        )
        modes = parser.add_mutually_exclusive_group()
        for flag, text in (
            ("--dry-run", "List what would be copied and what cannot be carried; change nothing."),
            ("--follow", "Keep up with the source, deletes included, until --finish."),
            ("--finish", "End --follow with a last pass. Stop writes to the source first."),
        ):
            modes.add_argument(flag, action="store_true", help=text)
        sources = parser.add_mutually_exclusive_group()
        sources.add_argument(
            "--identities",
            action="store_true",
            help="Also import MinIO's users, groups, policies and service accounts.",
        )
        sources.add_argument(
            "--identities-file",
            metavar="ZIP",
            help="Take them from the file of `mc admin cluster iam export`; - is standard input.",
        )
        parser.add_argument("--json", action="store_true", help="Print JSON.")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            modes = {name: options[name] for name in ("dry_run", "follow", "finish", "identities")}
            run, job = start(
                options["remote"],
                options["buckets"],
                options["tenant"],
                ACTOR,
                identities_file=_read(options["identities_file"]),
                **modes,
            )
            self.stderr.write(f"Started job {job.id}. It continues if you stop waiting.", str)
            if options["wait"]:
                progress.wait(run, job)
        except StoreError as error:
            raise CommandError(error.message) from error
        run.refresh_from_db()
        result = describe(run)
        if options["json"]:
            self.stdout.write(json.dumps(result, default=str, indent=2))
        elif options["wait"] and options["dry_run"]:
            self.stdout.write(
                f"Nothing was changed. An import would copy:\n{table(result['plan'])}"
            )
            self.stdout.write(report_text(result))
        elif options["wait"]:
            self.stdout.write(
                f"Copied {counted(run.copied_versions, 'version')}, {run.copied_bytes:,} bytes."
            )
            self.stdout.write(report_text(result))
        if options["wait"] and not options["json"] and result["identities"] is not None:
            counts = ", ".join(f"{kind}: {count}" for kind, count in result["identities"].items())
            self.stdout.write(f"Identities: {counts or 'none'}.")
        elif options["wait"] and not options["json"] and not options["buckets"]:
            self.stderr.write("MinIO's users and keys come only with --identities.", str)
        if differs(result) and result["is_data_complete"]:
            raise CommandError(
                "All objects are here, but not every setting, attribute or identity.",
                returncode=SETTINGS_DIFFER if options["finish"] else DIFFERS,
            )
        if differs(result):
            raise CommandError("Not everything could be carried over.", returncode=DIFFERS)


def _read(file: str | None) -> bytes | None:
    if file is None:
        return None
    try:
        with sys.stdin.buffer if file == "-" else open(file, "rb") as opened:
            return opened.read(iam_export.MAX_ARCHIVE_BYTES + 1)
    except OSError as error:
        raise CommandError(f"Cannot read {file}: {error.strerror}.") from None
