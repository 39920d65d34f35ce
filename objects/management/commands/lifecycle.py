"""`manage.py lifecycle preview`."""

from dataclasses import asdict
from datetime import timedelta

from buckets import control
from buckets.configuration.lifecycle import MAX_DAYS
from objects.services.lifecycle.preview import preview
from objstore_core.base import clock
from objstore_core.django_helpers.commands import Answer, NounCommand, Options, number, table


class Command(NounCommand):
    help = "Inspect lifecycle rules. `jobs run lifecycle` applies them now."

    def verbs(self) -> None:
        verb = self.verb("preview", self.preview, "Show what a bucket's saved rules would touch.")
        verb.add_argument("bucket", help="The bucket's name.")
        verb.add_argument(
            "--in-days", type=number(0, MAX_DAYS), default=0, help="Look this far ahead."
        )

    def preview(self, options: Options) -> Answer:
        at = clock.now() + timedelta(days=options["in_days"])
        result = preview(control.get(options["bucket"]), None, at=at)
        if options["json"]:
            return asdict(result)
        columns = ("rule", "action", "storage_class", "objects", "bytes")
        rows = [{name: getattr(one, name) for name in columns} for one in result.actions]
        return table(rows) + ("" if result.complete else "\nStopped early: these are lower bounds.")
