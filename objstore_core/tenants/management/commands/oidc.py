"""`manage.py oidc create|list|show|set|delete|link`."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from objstore_core.base.config import config
from objstore_core.base.errors import NoSuchEntity
from objstore_core.django_helpers.commands import ACTOR, Answer, Options
from objstore_core.tenants.iam import entities, linked_logins, providers
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.models import OidcProvider
from objstore_core.tenants.management.iam_command import IamCommand, actor_of
from objstore_core.tenants.models import ConsoleAccount


class Command(IamCommand):
    help = "OIDC providers of a tenant, named by their URL, and OIDC log-ins."
    model = OidcProvider
    NAMED_BY = "URL"
    FIELDS = ("client_ids",)

    def verbs(self) -> None:
        super().verbs()
        link = self.verb("link", self.link, "Let an identity log in to a console account.")
        link.add_argument("username", metavar="USERNAME", help="The console account's user name.")
        link.add_argument(
            "subject",
            metavar="SUBJECT",
            help="The identity at the provider; empty to remove the link.",
        )

    def describe_options(self, parser: ArgumentParser, is_new: bool) -> None:
        parser.add_argument(
            "--client-id",
            dest="client_ids",
            action="append",
            required=True,
            metavar="ID",
            help="An audience to accept. Repeat it for each.",
        )

    def create(self, options: Options) -> Answer:
        url, client_ids = options["name"], options["client_ids"]
        return self.describe(providers.create(actor_of(options), url, client_ids))

    def link(self, options: Options) -> Answer:
        account = ConsoleAccount.objects.filter(login__username=options["username"]).first()
        if account is None:
            raise NoSuchEntity(f"There is no console account {options['username']!r}.")
        linked_logins.link(account, options["subject"].strip(), ACTOR)
        return None

    def find(self, actor: Actor, options: Options) -> entities.Entity:
        name = options["name"].split("://")[-1].rstrip("/")
        return entities.find(actor, OidcProvider, name, "Get")

    def describe(self, entity: Any) -> dict[str, Any]:
        return super().describe(entity) | {
            "client_ids": entity.client_ids,
            "is_allowed": config().oidc.allows(entity.url),
        }
