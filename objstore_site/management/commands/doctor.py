"""`manage.py doctor`."""

from typing import Any

from django.core.management.base import CommandError, CommandParser

from objstore_core.base.config import config
from objstore_core.django_helpers.commands import StoreCommand, to_json
from objstore_site.hosts.doctor import examine


class Command(StoreCommand):
    help = (
        "Check servers, keys, clocks, nodes, redundancy, disks, and shared remotes and targets."
        " Exit status 3 on errors."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--json", action="store_true", help="Print one JSON document.")

    def handle(self, *args: Any, **options: Any) -> None:
        results, lines = examine(config()), []
        for name, findings in results.items():
            shown = [f"{one.level:8} {name}: {one.problem}\n{'':8} {one.fix}" for one in findings]
            lines += shown or [f"{'ok':8} {name}"]
        self.stdout.write(to_json(results) if options["json"] else "\n".join(lines))
        if any(one.level == "error" for findings in results.values() for one in findings):
            raise CommandError("Some checks failed.", returncode=3)
