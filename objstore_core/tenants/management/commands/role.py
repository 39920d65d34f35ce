"""`manage.py role create|list|show|set|delete|revoke`."""

from __future__ import annotations

import json
from argparse import ArgumentParser
from typing import Any

from objstore_core.base.settings.values import without_time_units
from objstore_core.django_helpers.commands import Answer, Options
from objstore_core.tenants.iam import sessions
from objstore_core.tenants.iam.models import IamRole
from objstore_core.tenants.management.iam_command import IamCommand, actor_of, json_file


def duration(text: str) -> int:
    return round(float(without_time_units(text)))


class Command(IamCommand):
    help = "IAM roles, which give temporary credentials."
    model = IamRole
    FIELDS = ("path", "trust_policy", "description", "max_session_s")

    def verbs(self) -> None:
        super().verbs()
        self.named("revoke", self.revoke, "End all present sessions of the role.")

    def describe_options(self, parser: ArgumentParser, is_new: bool) -> None:
        super().describe_options(parser, is_new)
        parser.add_argument(
            "--trust-policy",
            type=json_file,
            required=is_new,
            metavar="FILE",
            help="A JSON policy that says who may assume the role.",
        )
        parser.add_argument("--description", help="What the role is for.")
        parser.add_argument(
            "--max-session",
            dest="max_session_s",
            type=duration,
            metavar="TIME",
            help="The longest session, from 1h to 12h.",
        )

    def revoke(self, options: Options) -> Answer:
        sessions.revoke_of_role(actor_of(options), options["name"])
        return None

    def describe(self, entity: Any) -> dict[str, Any]:
        return super().describe(entity) | {
            "description": entity.description,
            "max_session_s": entity.max_session_s,
            "trust_policy": json.loads(entity.trust_policy),
        }
