"""`manage.py policy create|list|show|set|delete`."""

from __future__ import annotations

import json
from argparse import ArgumentParser
from typing import Any

from objstore_core.tenants.iam.models import ManagedPolicy
from objstore_core.tenants.management.iam_command import IamCommand, json_file


class Command(IamCommand):
    help = "Managed IAM policies, to attach to users, groups and roles."
    model = ManagedPolicy
    FIELDS = ("path", "document", "description", "default_version")

    def describe_options(self, parser: ArgumentParser, is_new: bool) -> None:
        parser.add_argument(
            "--document",
            type=json_file,
            required=is_new,
            metavar="FILE",
            help="A JSON file with the policy.",
        )
        parser.add_argument("--description", help="What the policy is for.")
        if is_new:
            parser.add_argument("--path", help="Part of its ARN, such as /teams/.")
        else:
            parser.add_argument("--default-version", metavar="ID", help="Go back to a version.")

    def describe(self, entity: Any) -> dict[str, Any]:
        return super().describe(entity) | {
            "description": entity.description,
            "default_version": entity.default_version,
            "versions": list(entity.versions),
            "document": json.loads(entity.document),
        }
