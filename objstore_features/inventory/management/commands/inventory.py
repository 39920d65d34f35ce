"""`manage.py inventory list|add|remove|run`."""

from __future__ import annotations

from buckets import control
from objects import blocking
from objects.access.requester import system
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers.commands import Answer, NounCommand, Options
from objstore_features.inventory import configuration, service
from objstore_features.inventory.configuration import OPTIONAL_FIELDS, Report

_USUAL_FIELDS = "Size,LastModifiedDate,ETag,StorageClass"


class Command(NounCommand):
    help = "Write daily or weekly lists of a bucket's objects into another bucket."

    def verbs(self) -> None:
        listing = self.verb("list", self.show, "List a bucket's reports and their last runs.")
        add = self.verb("add", self.add, "Add or replace a report, and queue its first run.")
        remove = self.verb("remove", self.remove, "Remove a report. Its files stay.")
        run = self.verb("run", self.run, "Queue a report now.")
        for verb in (listing, add, remove, run):
            verb.add_argument(
                "bucket", metavar="BUCKET", help="The bucket whose objects are listed."
            )
        for verb in (add, remove, run):
            verb.add_argument("id", metavar="ID", help="The report's name.")
        add.add_argument(
            "destination",
            metavar="DESTINATION[/PREFIX]",
            help="The bucket that receives the reports.",
        )
        add.add_argument("--prefix", help="List only keys that start with this.")
        add.add_argument(
            "--all-versions", action="store_true", help="List noncurrent versions too."
        )
        add.add_argument(
            "--weekly", action="store_true", help="Write the report on Sundays instead of daily."
        )
        add.add_argument("--parquet", action="store_true", help="Write Parquet instead of CSV.")
        add.add_argument(
            "--fields",
            default=_USUAL_FIELDS,
            help=f"Optional fields, separated by commas, or `all`. Default: {_USUAL_FIELDS}.",
        )

    def show(self, options: Options) -> Answer:
        return [
            {
                "id": row.name,
                "enabled": row.report.enabled,
                "frequency": row.report.frequency,
                "destination": row.report.destination_bucket,
                "last_rows": row.last_rows,
                "last_manifest": row.last_manifest,
                "last_error": row.last_error,
            }
            for row in blocking.call(service.list_reports, system(), options["bucket"])
        ]

    def add(self, options: Options) -> Answer:
        source = options["bucket"]
        target, _, prefix = options["destination"].removeprefix("s3://").partition("/")
        report = Report(
            id=options["id"],
            prefix=options["prefix"],
            versions=configuration.ALL if options["all_versions"] else configuration.CURRENT,
            frequency=configuration.WEEKLY if options["weekly"] else configuration.DAILY,
            optional_fields=_fields(options["fields"]),
            format=configuration.PARQUET if options["parquet"] else configuration.CSV,
            destination_bucket=target,
            destination_prefix=prefix or None,
        )
        blocking.call(service.put, system(), source, report)
        if control.get(source).tenant_id != control.get(target).tenant_id:
            return f"Added the report. It waits until the policy of {target} accepts it."
        blocking.call(service.accept_source, system(), target, source, report.id)
        blocking.call(service.run_now, system(), source, report.id)
        return f"Added the report. Its files go to {target}/{report.folder(source)}."

    def remove(self, options: Options) -> Answer:
        blocking.call(service.get, system(), options["bucket"], options["id"])
        blocking.call(service.delete, system(), options["bucket"], options["id"])
        return "Removed the report."

    def run(self, options: Options) -> Answer:
        blocking.call(service.run_now, system(), options["bucket"], options["id"])
        return "Queued the report."


def _fields(text: str) -> tuple[str, ...]:
    known = {name.lower(): name for name in OPTIONAL_FIELDS}
    given = text.lower().replace(",", " ").split()
    if given == ["all"]:
        return OPTIONAL_FIELDS
    if unknown := [name for name in given if name not in known]:
        raise InvalidArgument(f"{unknown[0]} is not one of {', '.join(OPTIONAL_FIELDS)}.")
    return tuple(dict.fromkeys(known[name] for name in given))
