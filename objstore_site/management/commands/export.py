"""`objstore export`: print the store's resources as a file for `objstore apply`."""

from __future__ import annotations

from typing import Any

import yaml
from django.core.management.base import CommandParser

from objstore_core.django_helpers.commands import StoreCommand, plain_errors, to_json
from objstore_site.declarations import exporting, schema


class Command(StoreCommand):
    help = (
        "Print the tenants, buckets, users, keys and event targets as a file for `objstore apply`."
        " It holds no secrets and no objects."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--tenant", help="Only this tenant, without event targets.")
        parser.add_argument("--json", action="store_true", help="Print JSON instead of YAML.")
        parser.add_argument(
            "--schema", action="store_true", help="Print the JSON Schema of such files instead."
        )

    def handle(self, *args: Any, **options: Any) -> None:
        with plain_errors():
            document = (
                schema.document() if options["schema"] else exporting.export(options["tenant"])
            )
        if options["json"] or options["schema"]:
            self.stdout.write(to_json(document))
        else:
            self.stdout.write(yaml.safe_dump(document, sort_keys=False, allow_unicode=True))
