"""`manage.py import REMOTE [BUCKET...]`."""

import json
from argparse import BooleanOptionalAction
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from core.errors import StoreError
from core.wording import counted
from jobs.progress_bar import wait_with_progress
from objstore_django.commands import ACTOR
from replication.importing.run import describe, start
from replication.report_text import DIFFERS, differs, report_text


class Command(BaseCommand):
    help = "Import buckets from a remote, as a job. Run it again to copy the difference."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("remote")
        parser.add_argument("buckets", metavar="bucket", nargs="*", help="Default: all buckets.")
        parser.add_argument(
            "--tenant", help="Owns the buckets; default: the remote's, or `default`."
        )
        parser.add_argument(
            "--wait",
            action=BooleanOptionalAction,
            default=True,
            help="Wait for the comparison (the default).",
        )
        parser.add_argument("--json", action="store_true", help="Print JSON.")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            run, job = start(options["remote"], options["buckets"], options["tenant"], ACTOR)
            self.stderr.write(f"Started job {job.id}. It continues if you stop waiting.", str)
            if options["wait"]:
                wait_with_progress(job)
        except StoreError as error:
            raise CommandError(error.message) from error
        run.refresh_from_db()
        result = describe(run)
        if options["json"]:
            self.stdout.write(json.dumps(result, default=str, indent=2))
        elif options["wait"]:
            self.stdout.write(
                f"Copied {counted(run.copied_versions, 'version')}, {run.copied_bytes:,} bytes."
            )
            self.stdout.write(report_text(result))
        if differs(result):
            raise CommandError("Not everything could be carried over.", returncode=DIFFERS)
