"""`manage.py token create|list|revoke`."""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.core.management.base import CommandError

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.django_helpers.commands import (
    ACTOR,
    TEN_YEARS_S,
    Answer,
    NounCommand,
    Options,
    number,
)
from objstore_core.tenants import accounts, tokens
from objstore_core.tenants.models import ApiToken, Role


class Command(NounCommand):
    help = "Manage the tokens of the REST API. A token is shown only when it is created."

    def verbs(self) -> None:
        create = self.verb("create", self.create, "Create a token for a user.")
        create.add_argument(
            "name",
            metavar="NAME",
            nargs="?",
            default="unnamed",
            help="A name that says what the token is for.",
        )
        create.add_argument("--tenant", help="Name or account id (default: the first tenant).")
        create.add_argument("--user", default=accounts.ROOT, help="User name (default: root).")
        create.add_argument(
            "--role", choices=Role.values, help="Default: tenant_admin for root, else tenant_user."
        )
        create.add_argument(
            "--scopes",
            type=_words,
            default="admin",
            help=f"Any of {','.join(tokens.SCOPES)} (default: admin).",
        )
        create.add_argument(
            "--buckets", type=_words, default="", help="Comma-separated names (default: all)."
        )
        create.add_argument("--expires-s", type=number(1, TEN_YEARS_S), help="Lifetime in seconds.")
        self.verb("list", self.list, "List tokens, without secrets.").add_argument(
            "--tenant", help="Only those of this tenant."
        )
        revoke = self.verb("revoke", self.revoke, "Revoke a token immediately.")
        revoke.add_argument(
            "id", metavar="ID", type=UUID, help="The token's id, from `token list`."
        )

    def create(self, options: Options) -> Answer:
        user = accounts.find_user(options["tenant"] or config().cluster.tenant, options["user"])
        lifetime_s = options["expires_s"]
        token, secret = tokens.issue(
            user,
            options["name"],
            role=options["role"] or (Role.TENANT_ADMIN if user.is_root else Role.TENANT_USER),
            scopes=options["scopes"],
            buckets=options["buckets"],
            expires_at=lifetime_s and clock.now() + timedelta(seconds=lifetime_s),
            actor=ACTOR,
        )
        return {"token": secret, **_row(token)}

    def list(self, options: Options) -> Answer:
        found = ApiToken.objects.select_related("user__tenant").order_by("id")
        if options["tenant"]:
            found = found.filter(user__tenant=accounts.find_tenant(options["tenant"]))
        return [_row(token) for token in found]

    def revoke(self, options: Options) -> Answer:
        token = ApiToken.objects.filter(pk=options["id"]).first()
        if token is None:
            raise CommandError(f"There is no token {options['id']}.")
        tokens.revoke(token, ACTOR)
        return _row(token)


def _words(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _row(token: ApiToken) -> dict[str, Any]:
    columns = ("id", "name", "role", "scopes", "buckets", "revoked", "expires_at")
    owner = {"tenant": token.user.tenant.name, "user": token.user.name}
    return {name: getattr(token, name) for name in columns} | owner
