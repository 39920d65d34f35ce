"""`objstore status`."""

import sys
from typing import Any

from django.core.management.base import CommandError, CommandParser

from objstore_core.base.config import config
from objstore_core.django_helpers.commands import ACTOR, StoreCommand, plain_errors, to_json
from objstore_features.health import acknowledgements
from objstore_site.status.probes import examine
from objstore_site.status.report import Report


class Command(StoreCommand):
    help = (
        "Show whether the store is running and healthy. The exit status is 0 if it is, even with"
        " warnings, 3 if it is degraded, 4 if it cannot serve all requests and 5 if it is stopped."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--json", action="store_true", help="Print one JSON document.")
        choice = parser.add_mutually_exclusive_group()
        choice.add_argument(
            "--acknowledge", metavar="CODE", help="Accept the warnings with this code as intended."
        )
        choice.add_argument("--unacknowledge", metavar="CODE", help="Warn of them again.")

    def handle(self, *args: Any, **options: Any) -> None:
        report = examine(config())
        if options["acknowledge"] is not None or options["unacknowledge"] is not None:
            _change_choice(report, options["acknowledge"], options["unacknowledge"])
        self.stdout.write(to_json(report.to_dict()) if options["json"] else report.to_text())
        if report.exit_status:
            sys.exit(report.exit_status)


def _change_choice(report: Report, accepted: str | None, withdrawn: str) -> None:
    if report.drives is None:
        raise CommandError(f"Nothing was changed. {report.problems[0].problem}")
    present = [*report.problems, *report.acknowledged]
    with plain_errors():
        if accepted is not None:
            acknowledgements.acknowledge(accepted, present, actor=ACTOR)
        else:
            acknowledgements.withdraw(withdrawn, actor=ACTOR)
        report.problems, report.acknowledged = acknowledgements.divide(present)
