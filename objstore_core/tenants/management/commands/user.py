"""`manage.py user create|list|show|set`."""

from __future__ import annotations

from objstore_core.django_helpers.commands import ACTOR, Answer, Options
from objstore_core.tenants import accounts
from objstore_core.tenants.access import GRANTS
from objstore_core.tenants.management import key_options
from objstore_core.tenants.management.iam_command import IamCommand
from objstore_core.tenants.models import AccountUser


class Command(IamCommand):
    help = "Users of a tenant, each with a policy."
    model = AccountUser

    def verbs(self) -> None:
        create = self.verb("create", self.create, "Create a user; its first key is shown once.")
        create.add_argument("name", metavar="NAME", help="The new user's name.")
        create.add_argument("--tenant", required=True, help="Name or account id of its tenant.")
        create.add_argument(
            "--allow",
            required=True,
            metavar="WORDS",
            help=f"Permissions on the tenant's buckets: {','.join(GRANTS)}.",
        )
        key_options.add_options(create)
        self.verb("list", self.list, "List users.").add_argument(
            "--tenant", help="Only those of this tenant."
        )
        self.editing_verbs()

    def create(self, options: Options) -> Answer:
        allow = [word.strip() for word in options["allow"].split(",") if word.strip()]
        key_id, secret = key_options.chosen(options)
        user, key = accounts.create_user(
            options["tenant"], options["name"], allow, ACTOR, access_key=key_id, secret_key=secret
        )
        return {
            "name": user.name,
            "tenant": user.tenant,
            "allow": allow,
            "access_key": key.access_key,
            "secret_key": key.secret_key,
        }

    def list(self, options: Options) -> Answer:
        return [
            {
                "tenant": user.tenant,
                "name": user.name,
                "is_root": user.is_root,
                "suspended": user.suspended,
                "created": user.created,
            }
            for user in accounts.users(options["tenant"])
        ]
