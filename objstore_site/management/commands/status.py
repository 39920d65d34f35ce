"""`objstore status`."""

import sys
from typing import Any

from django.core.management.base import CommandParser

from objstore_core.base.config import config
from objstore_core.django_helpers.commands import StoreCommand, to_json
from objstore_site.status.probes import examine


class Command(StoreCommand):
    help = (
        "Show whether the store is running and healthy. The exit status is 0 if it is, even with"
        " warnings, 3 if it is degraded, 4 if it cannot serve all requests and 5 if it is stopped."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--json", action="store_true", help="Print one JSON document.")

    def handle(self, *args: Any, **options: Any) -> None:
        report = examine(config())
        self.stdout.write(to_json(report.to_dict()) if options["json"] else report.to_text())
        if report.exit_status:
            sys.exit(report.exit_status)
