"""`objstore completion SHELL`."""

from typing import Any

from django.core.management.base import CommandParser

from objstore_core.django_helpers.commands import StoreCommand
from objstore_site.command_line import completion


class Command(StoreCommand):
    help = (
        "Print a script that completes commands, flags and their choices. Try it with"
        " `source <(objstore completion bash)`, or save it where your shell loads completions."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("shell", choices=completion.SHELLS, help="The shell that you use.")

    def handle(self, *args: Any, **options: Any) -> None:
        self.stdout.write(completion.script(options["shell"]))
