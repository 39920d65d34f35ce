"""`manage.py durability object|bucket|cluster|lost|what-if`."""

from typing import Any

from django.core.management.base import CommandError

from buckets import control
from objects.models import Version
from objects.services.reports import durability_report, lost_objects
from objects.services.reports.risk.text import odds
from objects.values.wire import version_id
from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, table
from objstore_core.jobs.progress_bar import wait_with_progress
from storage_nodes.cluster import exposure, lost_data
from storage_nodes.cluster.status_text import journal_line, unreadable_advice


class Command(NounCommand):
    help = "Show which failures stored data survives."

    def verbs(self) -> None:
        verb = self.verb("object", self.shards, "Show each shard's place and last check.")
        verb.add_argument("bucket", help="The bucket's name.")
        verb.add_argument("key", help="The object's key.")
        verb.add_argument("--version-id", help="A version other than the current one.")
        verb.add_argument("--verify", action="store_true", help="verify the shards first")
        self.verb("bucket", self.bucket, "Show a bucket's data by redundancy.").add_argument(
            "bucket", help="The bucket's name."
        )
        self.verb("cluster", self.cluster, "Show all data by redundancy.")
        self.verb("lost", self.lost, "List the objects that are damaged beyond repair.")
        verb = self.verb("what-if", self.what_if, "Show what would be unreadable after a failure.")
        for name, kind in (("--drive", int), ("--node", str), ("--zone", str)):
            verb.add_argument(
                name,
                type=kind,
                nargs="+",
                action="extend",
                default=[],
                help=f"The {name[2:]}s that fail, by {'id' if kind is int else 'name'}.",
            )

    def shards(self, options: Options) -> Answer:
        version = _version(options["bucket"], options["key"], options["version_id"])
        if options["verify"]:
            wait_with_progress(durability_report.verify_version(version.pk, actor=ACTOR))
        report = durability_report.of_version(version.pk)
        while after := report.pop("next_after"):
            page = durability_report.of_version(version.pk, after)
            report = page | {"segments": report["segments"] + page["segments"]}
        shards = [
            {"segment": one["id"], **shard} for one in report["segments"] for shard in one["shards"]
        ]
        text = f"{_levels(report)}\n\n{table(shards)}"
        if report["lost"]:
            text = f"Its data is missing or damaged beyond repair.\n\n{table(shards)}"
        elif report["yearly_loss"] is not None:
            text = (
                f"It survives the loss of {counted(report['spare_disks'], 'physical disk')}."
                f" Chance of losing it in a year: {odds(report['yearly_loss'])}.\n\n{text}"
            )
        return report if options["json"] else text

    def bucket(self, options: Options) -> Answer:
        report = durability_report.of_bucket(control.get(options["bucket"]).id)
        return report if options["json"] else _levels(report)

    def cluster(self, options: Options) -> Answer:
        report = exposure.of_store()
        return (
            report if options["json"] else f"{journal_line(report['journal'])}\n\n{_levels(report)}"
        )

    def lost(self, options: Options) -> Answer:
        lost = lost_objects.everything()
        if options["json"]:
            return lost
        return table(lost) if lost else "No object is known to be lost."

    def what_if(self, options: Options) -> Answer:
        report = durability_report.what_if(options["drive"], options["node"], options["zone"])
        if options["json"]:
            return report
        journal = _journal_afterwards(report["journal"]["drives"])
        notes = [*lost_data.advice(report["lost"])] if report["lost"]["segments"] else []
        if count := report["unexamined_segments"]:
            notes += unreadable_advice(count, are_drives_down=False)
        if not (notes or report["unreadable"]):
            notes = ["Every object would stay readable."]
        summary = "\n".join([*notes, journal])
        if not report["unreadable"]:
            return f"{summary}\n\n{_levels(report)}"
        return (
            f"{summary}\n\nUnreadable\n{table(report['unreadable'])}"
            f"\n\nFor example\n{table(report['examples'])}"
        )


def _journal_afterwards(spare_drives: int | None) -> str:
    if spare_drives is None or spare_drives < 0:
        return (
            "The journal would be incomplete: if the database were lost too, no object could be"
            " recovered."
        )
    return "The database could still be rebuilt from the journal."


def _levels(report: dict[str, Any]) -> str:
    return f"Further losses survived (-1: unreadable)\n{table(report['levels'])}"


def _version(bucket: str, key: str, wanted: str | None) -> Version:
    versions = Version.objects.filter(bucket_id=control.get(bucket).id, key=key, is_marker=False)
    if wanted is None:
        versions = versions.filter(is_latest=True)
    elif wanted == "null":
        versions = versions.filter(is_null=True)
    else:
        versions = versions.filter(pk=version_id(wanted))
    if version := versions.first():
        return version
    raise CommandError(f"There is no such object or version in {bucket}.")
