"""`manage.py tenant create|list|show|set|suspend|resume`."""

from __future__ import annotations

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import accounts, limits
from objstore_core.tenants.management import key_options, limit_options


class Command(NounCommand):
    help = "Tenants: S3 accounts, each with a root user and its first access key."

    def verbs(self) -> None:
        create = self.verb("create", self.create, "Create a tenant; its root key is shown once.")
        create.add_argument("name", metavar="NAME", help="The new tenant's name.")
        create.add_argument("--email", help="An address by which ACLs can name the tenant.")
        create.add_argument("--display-name", help="The owner's name in S3 responses.")
        key_options.add_options(create, with_plain_secret=True)
        self.verb("list", self.list, "List all tenants.")
        show = self.verb("show", self.show, "Show a tenant's limits and usage.")
        show.add_argument("name", metavar="NAME", help="The tenant's name or account id.")
        setting = self.verb("set", self.set, "Set a tenant's quotas or rate limit.")
        setting.add_argument("name", metavar="NAME", help="The tenant's name or account id.")
        limit_options.add_options(setting)
        for verb, says in (
            ("suspend", "Suspend a tenant, rejecting all its requests."),
            ("resume", "Reactivate a suspended tenant."),
        ):
            self.verb(verb, self.suspend, says).add_argument(
                "name", metavar="NAME", help="The tenant's name or account id."
            )

    def create(self, options: Options) -> Answer:
        # An empty --access-key stands for a generated one here, as an empty --secret-key does.
        key_id, secret = key_options.chosen(
            {**options, "access_key": options["access_key"] or None}
        )
        made = accounts.create_tenant(
            options["name"],
            options["email"],
            ACTOR,
            access_key=key_id,
            secret_key=secret or options["secret_key"],
            display_name=options["display_name"],
        )
        return {
            "name": made.tenant.name,
            "account_id": made.tenant.account_id,
            "canonical_id": made.tenant.canonical_id,
            "display_name": made.tenant.display_name,
            "email": made.tenant.email,
            "user": made.user.name,
            "access_key": made.access_key,
            "secret_key": made.secret,
        }

    def list(self, options: Options) -> Answer:
        return [
            {
                "name": tenant.name,
                "account_id": tenant.account_id,
                "canonical_id": tenant.canonical_id if options["json"] else tenant.canonical_id[:8],
                "display_name": tenant.display_name,
                "email": tenant.email,
                "suspended": tenant.suspended,
                "created": tenant.created,
            }
            for tenant in accounts.tenants()
        ]

    def show(self, options: Options) -> Answer:
        tenant = accounts.find_tenant(options["name"])
        return {"name": tenant.name, "account_id": tenant.account_id, **limits.describe(tenant)}

    def set(self, options: Options) -> Answer:
        changes = limit_options.changes(options, required=True)
        limits.set_for_tenant(accounts.find_tenant(options["name"]), changes, ACTOR)
        return self.show(options)

    def suspend(self, options: Options) -> Answer:
        suspended = options["verb"] == "suspend"
        tenant = accounts.suspend(options["name"], ACTOR, suspended=suspended)
        return {"name": tenant.name, "account_id": tenant.account_id, "suspended": suspended}
