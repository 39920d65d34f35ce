"""`objstore volume`."""

from __future__ import annotations

from django.core.management.base import CommandError

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_features.switching import service, survey
from storage_nodes.cluster.status_text import size_text


class Command(NounCommand):
    help = "Show and convert the volume of MinIO that this store was started on."

    def verbs(self) -> None:
        self.verb("status", self._status, "Show the progress, and all that was left out or kept.")
        convert = self.verb("convert", self._convert, "Replace MinIO's files with the store's own.")
        convert.add_argument("--yes", action="store_true", help="End the way back without asking.")

    def _status(self, options: Options) -> Answer:
        found = service.describe()
        if options["json"]:
            return found
        totals = survey.Totals(found["buckets"], found["versions"], found["size_bytes"])
        lines = [
            f"The store took in {totals} on {found['switched']:%Y-%m-%d}.",
            f"State: {found['state']}. Converted: {size_text(found['converted_bytes'])}.",
            found["waiting_for"],
            *map(survey.line_of, found["findings"]),
        ]
        if more := sum(found["problems"].values()) - len(found["findings"]):
            lines.append(f"Not listed: {more}. The start command with --dry-run lists all.")
        return "\n".join(filter(None, lines))

    def _convert(self, options: Options) -> Answer:
        service.find()
        if not options["yes"]:
            if not self.can_ask(options):
                raise CommandError(f"{service.CONSEQUENCE} Run `objstore volume convert --yes`.")
            self.confirm(service.CONSEQUENCE)
        service.convert(actor=ACTOR)
        if options["json"]:
            return service.describe()
        return f"{service.CONSEQUENCE}\nIt runs in the background. See `objstore volume status`."
