"""`manage.py access_log show|enable|disable`."""

from __future__ import annotations

from django.db import transaction

from buckets import control
from buckets.configuration.access_logging import DATE_SOURCES, BucketLogging
from objects.services.access_logs import targets
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options


class Command(NounCommand):
    help = "Deliver a bucket's access log into another bucket."

    def verbs(self) -> None:
        show = self.verb("show", self.show, "Show where the log goes.")
        enable = self.verb("enable", self.enable, "Start logging; the target's policy is extended.")
        disable = self.verb("disable", self.disable, "Stop logging.")
        for verb in (show, enable, disable):
            verb.add_argument(
                "bucket", metavar="BUCKET", help="The bucket whose requests are logged."
            )
        enable.add_argument(
            "target", metavar="TARGET[/PREFIX]", help="The bucket that receives the log files."
        )
        enable.add_argument("--partition-by", choices=DATE_SOURCES, help="Add folders by date.")

    def show(self, options: Options) -> Answer:
        settings = control.get(options["bucket"]).configuration.get(BucketLogging)
        names = ("target_bucket", "target_prefix", "partition_by")
        return {"bucket": options["bucket"], **{n: getattr(settings, n, None) for n in names}}

    @transaction.atomic
    def enable(self, options: Options) -> Answer:
        source = control.get(options["bucket"])
        name, _, prefix = options["target"].removeprefix("s3://").partition("/")
        settings = BucketLogging(name, prefix, options["partition_by"])
        targets.make_accept(source, name, prefix, actor=ACTOR)
        control.configure(source.id, targets.checked(source, settings), actor=ACTOR)
        return self.show(options)

    def disable(self, options: Options) -> Answer:
        control.delete_document(control.get(options["bucket"]).id, BucketLogging.KIND, actor=ACTOR)
        return self.show(options)
