"""`manage.py website show|enable|disable`."""

from __future__ import annotations

from dataclasses import asdict, replace

from buckets import control
from buckets.configuration.website import Website
from objstore_core.base.config import config
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options


class Command(NounCommand):
    help = "Serve a bucket as a static website. Its policy must make the pages public."

    def verbs(self) -> None:
        show = self.verb("show", self.show, "Show the website's settings.")
        enable = self.verb("enable", self.enable, "Set the documents; redirect rules are kept.")
        disable = self.verb("disable", self.disable, "Remove the website's settings.")
        for verb in (show, enable, disable):
            verb.add_argument("bucket", metavar="BUCKET", help="The bucket's name.")
        enable.add_argument(
            "--index",
            default="index.html",
            help="The page served for a folder; default: index.html.",
        )
        enable.add_argument("--error", metavar="KEY", help="The page for 403 and 404.")

    def show(self, options: Options) -> Answer:
        bucket = control.get(options["bucket"])
        site = bucket.configuration.get(Website)
        return {
            "bucket": bucket.name,
            "enabled": site is not None,
            "is_public": bucket.configuration.is_public,
            "hosts": [f"{bucket.name}.{domain}" for domain in config().websites.domains],
            **(asdict(site) if site else {}),
        }

    def enable(self, options: Options) -> Answer:
        bucket = control.get(options["bucket"])
        site = Website(index_document=options["index"], error_document=options["error"])
        if (present := bucket.configuration.get(Website)) is not None:
            site = replace(site, rules=present.rules)
        control.configure(bucket.id, site, actor=ACTOR)
        return self.show(options)

    def disable(self, options: Options) -> Answer:
        control.delete_document(control.get(options["bucket"]).id, Website.KIND, actor=ACTOR)
        return self.show(options)
