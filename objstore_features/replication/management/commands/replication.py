"""`manage.py replication status|failures|verify`."""

from argparse import ArgumentTypeError
from datetime import UTC, datetime

from django.core.management.base import CommandError

from objstore_core.base import clock
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.jobs.progress_bar import wait_with_progress
from objstore_features.replication.models import Link
from objstore_features.replication.sending.report_text import DIFFERS, differs, report_text
from objstore_features.replication.transfers import links


class Command(NounCommand):
    help = "Inspect and verify replication."

    def verbs(self) -> None:
        status = self.verb("status", self.status, "Show the lag of each destination.")
        failures = self.verb("failures", self.failures, "List the first 1,000 failing changes.")
        verify = self.verb(
            "verify", self.verify, "Compare both sides; exit status 3 if they differ."
        )
        for verb in (status, failures, verify):
            verb.add_argument("bucket", nargs="?", help="A bucket's name; default: all buckets.")
        verify.add_argument("--repair", action="store_true", help="Queue what a destination lacks.")
        verify.add_argument(
            "--all", action="store_true", help="Include replicas, and objects older than the rules."
        )
        verify.add_argument(
            "--undelete",
            action="store_true",
            help="With --repair --all, send replicas that the destination has deleted too.",
        )
        verify.add_argument(
            "--since",
            metavar="TIME",
            type=_past_time,
            help="Expect only versions written from then on; ISO 8601, in UTC without an offset.",
        )

    def status(self, options: Options) -> Answer:
        return [links.describe(link) for link in _links(options)]

    def failures(self, options: Options) -> Answer:
        failing = links.failures(_links(options))
        return [
            {
                "destination": one.link.destination,
                "action": one.action,
                "key": one.key,
                "attempts": one.attempts,
                "last_error": one.last_error,
            }
            for one in failing.order_by("id")[:1000]
        ]

    def verify(self, options: Options) -> Answer:
        reports = []
        for link in _links(options):
            wait_with_progress(
                links.verify(
                    link,
                    repair=options["repair"],
                    everything=options["all"],
                    undelete=options["undelete"],
                    since=options["since"],
                    actor=ACTOR,
                )
            )
            link.refresh_from_db()
            reports.append(
                {"bucket": link.bucket.name, "destination": link.destination, **(link.report or {})}
            )
        if any(map(differs, reports)) and not options["repair"]:
            hint = " Deleted originals also need --undelete." if options["all"] else ""
            self.failure = (f"The sides differ; --repair sends what is missing.{hint}", DIFFERS)
        if options["json"] or not reports:
            return reports
        return "\n\n".join(
            f"{one['bucket']} to {one['destination']}\n{report_text(one)}" for one in reports
        )


def _links(options: Options) -> list[Link]:
    name = options["bucket"]
    found = list(links.all_links().filter(bucket__name=name) if name else links.all_links())
    if name and not found:
        raise CommandError(f"There is no bucket {name} with replication rules.")
    return found


def _past_time(text: str) -> datetime:
    try:
        found = datetime.fromisoformat(text)
        found = found.astimezone(UTC) if found.tzinfo else found.replace(tzinfo=UTC)
    except ValueError, OverflowError:
        found = None
    if found is None or not 0 <= found.timestamp() <= clock.timestamp():
        raise ArgumentTypeError(f"expected a past time such as 2026-03-01T14:30:00Z, not {text!r}")
    return found
