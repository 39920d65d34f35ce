"""`objstore notify`."""

from __future__ import annotations

import getpass
import sys

from django.core.management.base import CommandError

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_features.health import saved_addresses


class Command(NounCommand):
    help = "Manage the addresses that are told about the store's problems."

    def verbs(self) -> None:
        add = self.verb("add", self._add, "Save an address for all hosts.")
        add.add_argument("name", metavar="NAME", help="What lists and errors call it.")
        add.add_argument(
            "url",
            metavar="URL",
            nargs="?",
            help="An Apprise URL, or that of a webhook. Without it, it is read from the input.",
        )
        add.add_argument(
            "--heartbeat", action="store_true", help="Request this URL every minute instead."
        )
        self.verb("list", lambda _: saved_addresses.describe(), "List them, without their URLs.")
        test = self.verb("test", self._test, "Send a test message or a heartbeat.")
        test.add_argument("name", metavar="NAME", nargs="?", default="", help="Default: all.")
        remove = self.verb("remove", self._remove, "Remove a saved address.")
        remove.add_argument("name", metavar="NAME", help="Its name.")

    def _add(self, options: Options) -> Answer:
        if (url := options["url"]) in (None, "-"):
            limit = saved_addresses.MAX_URL + 1
            url = getpass.getpass("URL: ") if sys.stdin.isatty() else sys.stdin.read(limit)
        return saved_addresses.add(
            options["name"], url, heartbeat=options["heartbeat"], actor=ACTOR
        )

    def _test(self, options: Options) -> Answer:
        errors = saved_addresses.send_test(saved_addresses.named(options["name"]))
        text = "\n".join(f"{name}: {error or 'Delivered.'}" for name, error in errors.items())
        if any(errors.values()):
            raise CommandError(text)
        return text

    def _remove(self, options: Options) -> Answer:
        saved_addresses.remove(options["name"], actor=ACTOR)
        return f"Removed {options['name']}."
