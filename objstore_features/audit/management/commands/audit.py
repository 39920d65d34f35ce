"""`manage.py audit enable|disable|show|status|verify`."""

from __future__ import annotations

from dataclasses import asdict
from datetime import date
from pathlib import Path

from django.core.management import CommandError
from django.db import transaction

from buckets import control
from buckets.configuration.audit import MAX_BACKLOG, BucketAudit
from objects import blocking
from objects.services.access_logs import targets
from objects.services.large_objects import existing
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_features.audit import service, status, verification
from objstore_features.audit.models import Trail


class Command(NounCommand):
    help = "Keep a durable, hash-chained record of a bucket's operations."

    def verbs(self) -> None:
        enable = self.verb("enable", self.enable, "Start auditing, or replace the settings.")
        disable = self.verb("disable", self.disable, "Stop auditing.")
        show = self.verb("show", self.show, "Show the settings.")
        for verb in (enable, disable, show):
            verb.add_argument("bucket", metavar="BUCKET", help="The audited bucket.")
        enable.add_argument(
            "target",
            metavar="TARGET[/PREFIX]",
            nargs="?",
            default="",
            help="A bucket with a default retention. Its policy is extended.",
        )
        enable.add_argument(
            "--event-target", metavar="NAME", default="", help="Deliver to this target instead."
        )
        enable.add_argument("--reads", action="store_true", help="Also record reads.")
        enable.add_argument("--denials", action="store_true", help="Also record denied requests.")
        enable.add_argument(
            "--max-backlog",
            metavar="N",
            type=int,
            default=MAX_BACKLOG,
            help="Refuse requests while so many records are undelivered.",
        )
        progress = self.verb("status", self.status, "Show what is delivered, and what waits.")
        verify = self.verb("verify", self.verify, "Check the delivered records; fails if damaged.")
        for verb in (progress, verify):
            # Not `bucket`, which would run the command in the bucket's home cell.
            verb.add_argument("source", metavar="BUCKET", help="It may have been deleted or moved.")
        verify.add_argument(
            "--since",
            metavar="DATE",
            type=date.fromisoformat,
            help="Accept that records from before this day (UTC) have expired.",
        )
        verify.add_argument(
            "--directory", metavar="DIR", type=Path, help="Read copies of the files from here."
        )

    def enable(self, options: Options) -> Answer:
        source = control.get(options["bucket"])
        name, _, prefix = options["target"].removeprefix("s3://").partition("/")
        given = {one: options[one] for one in ("event_target", "reads", "denials", "max_backlog")}
        settings = BucketAudit(target_bucket=name, target_prefix=prefix, **given)
        blocking.call(existing.require_covered, source, BucketAudit.KIND)
        with transaction.atomic():
            if name:
                targets.make_accept(source, name, prefix, actor=ACTOR)
            control.configure(source.id, service.checked(source, settings), actor=ACTOR)
        return self.show(options)

    def disable(self, options: Options) -> Answer:
        control.delete_document(control.get(options["bucket"]).id, BucketAudit.KIND, actor=ACTOR)
        return self.show(options)

    def show(self, options: Options) -> Answer:
        settings = control.get(options["bucket"]).configuration.get(BucketAudit)
        shown = asdict(settings) if settings else {}
        return {"bucket": options["bucket"], "enabled": settings is not None, **shown}

    def status(self, options: Options) -> Answer:
        return [status.describe(trail) for trail in _trails(options["source"])]

    def verify(self, options: Options) -> Answer:
        result = verification.verify(
            _trails(options["source"]), since=options["since"], directory=options["directory"]
        )
        if not result.intact:
            self.failure = ("The audit trail is not intact.", 1)
        return asdict(result)


def _trails(name: str) -> list[Trail]:
    if trails := list(Trail.objects.filter(name=name).order_by("id")):
        return trails
    raise CommandError(f"No bucket named {name} has been audited here.")
