"""`manage.py doctor`."""

from typing import Any

from django.core.management.base import CommandError, CommandParser

from objstore_core.base.config import config
from objstore_core.django_helpers.commands import StoreCommand, to_json
from objstore_site.hosts import start_preview
from objstore_site.hosts.doctor import NEEDS_DATABASE, examine
from objstore_site.startup import copies

# Without a database, these checks only repeat or contradict the preview of the start.
_NEED_A_START = ("database", "redis", "nodes")


class Command(StoreCommand):
    help = (
        "Check servers, keys, clocks, nodes, redundancy, disks, and shared remotes and targets."
        " On a stopped store, show what a start would find and do. Exit status 3 on errors."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--json", action="store_true", help="Print one JSON document.")
        parser.add_argument(
            "--drive",
            metavar="PATH",
            action="append",
            default=[],
            help="a drive that the start would be given, if the home is lost; may be repeated",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        preview = start_preview.of(config(), options["drive"])
        if preview is None:
            copies.refuse_shared_servers(config())
        results = examine(config()) if preview is None or preview.may_use_servers else {}
        lines = [*preview.lines(), ""] if preview else []
        is_offline = preview is not None and not config().database.url
        lacks_keys = preview is not None and not preview.facts.keys.are_in_home
        hidden = (*_NEED_A_START, "keys") if lacks_keys else _NEED_A_START
        for name, findings in results.items():
            shown = [f"{one.level:8} {name}: {one.problem}\n{'':8} {one.fix}" for one in findings]
            if not (is_offline and (name in hidden or findings == [NEEDS_DATABASE])):
                lines += shown or [f"{'ok':8} {name}"]
        results |= preview.findings() if preview else {}
        self.stdout.write(to_json(results) if options["json"] else "\n".join(lines))
        if any(one.level == "error" for findings in results.values() for one in findings):
            stopped = "Some checks failed, or need a running store."
            raise CommandError(stopped if is_offline else "Some checks failed.", returncode=3)
