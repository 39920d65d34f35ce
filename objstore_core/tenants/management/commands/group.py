"""`manage.py group create|list|show|set|delete`."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from objstore_core.django_helpers.commands import Answer, Options
from objstore_core.tenants.iam import entities, permissions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.models import IamGroup
from objstore_core.tenants.management.iam_command import IamCommand


class Command(IamCommand):
    help = "IAM groups, whose policies apply to their users."
    model = IamGroup

    def describe_options(self, parser: ArgumentParser, is_new: bool) -> None:
        super().describe_options(parser, is_new)
        parser.add_argument(
            "--add-user",
            action="append",
            metavar="USER",
            help="Add a user to the group; may be repeated.",
        )
        if not is_new:
            parser.add_argument(
                "--remove-user",
                action="append",
                metavar="USER",
                help="Remove a user from the group; may be repeated.",
            )

    def edit(self, actor: Actor, entity: entities.Entity, options: Options) -> Answer:
        for user in options.get("remove_user") or ():
            permissions.remove_member(actor, entity.name, user)
        for user in options["add_user"] or ():
            permissions.add_member(actor, entity.name, user)
        return super().edit(actor, entity, options)

    def describe(self, entity: Any) -> dict[str, Any]:
        members = sorted(user.name for user in entities.members(entity))
        return super().describe(entity) | {"members": members}
