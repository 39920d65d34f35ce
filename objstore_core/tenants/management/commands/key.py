"""`manage.py key create|list|show|set|rotate|disable|enable|delete`."""

from __future__ import annotations

from datetime import timedelta

from django.core.management.base import CommandError
from django.db import transaction

from objstore_core.base import clock
from objstore_core.django_helpers.commands import (
    ACTOR,
    TEN_YEARS_S,
    Answer,
    NounCommand,
    Options,
    number,
)
from objstore_core.tenants import accounts, credentials, limits
from objstore_core.tenants.management import key_options, limit_options
from objstore_core.tenants.values import Issued, KeyView


class Command(NounCommand):
    help = "Manage access keys. A secret is shown only when its key is created."

    def verbs(self) -> None:
        create = self.verb("create", self.create, "Create an access key for a user.")
        create.add_argument("--tenant", required=True, help="Name or account id of the tenant.")
        create.add_argument("--user", default=accounts.ROOT, help="User name (default: root).")
        create.add_argument(
            "--expires-s", type=number(1, TEN_YEARS_S), help="Lifetime of the key in seconds."
        )
        create.add_argument("--name", default="", help="What the key is for.")
        key_options.add_options(create)
        listed = self.verb("list", self.list, "List keys, without secrets.")
        listed.add_argument("--tenant", help="Only keys of this tenant.")
        listed.add_argument("--user", help="Only keys of this user of the tenant.")
        rotate = self.verb(
            "rotate", self.rotate, "Create a replacement key and disable the old one."
        )
        rotate.add_argument("key", metavar="KEY", help="The access key id.")
        rotate.add_argument(
            "--keep-s",
            type=number(0, TEN_YEARS_S),
            default=0.0,
            help="Seconds for which the old key stays valid.",
        )
        setting = self.verb("set", self.set, "Set a key's name or rate limit.")
        setting.add_argument("key", metavar="KEY", help="The access key id.")
        setting.add_argument("--name", help="What the key is for.")
        limit_options.add_options(setting, "rate_limit")
        for verb, does, says in (
            ("show", self.show, "Show a key and its rate limit."),
            ("disable", self.disable, "Disable a key immediately."),
            ("enable", self.enable, "Enable a disabled key."),
            ("delete", self.delete, "Delete a key."),
        ):
            self.verb(verb, does, says).add_argument(
                "key", metavar="KEY", help="The access key id."
            )

    def create(self, options: Options) -> Answer:
        user = accounts.find_user(options["tenant"], options["user"])
        lifetime_s = options["expires_s"]
        expires_at = None if lifetime_s is None else clock.now() + timedelta(seconds=lifetime_s)
        key_id, secret = key_options.chosen(options)
        return _told(
            credentials.issue_key(
                user,
                ACTOR,
                expires_at=expires_at,
                key_id=key_id,
                secret=secret,
                name=options["name"],
            )
        )

    def list(self, options: Options) -> Answer:
        if options["user"] is not None:
            if options["tenant"] is None:
                raise CommandError("--user requires --tenant.")
            user = accounts.find_user(options["tenant"], options["user"])
            return [_shown(key) for key in credentials.list_keys(user)]
        if options["tenant"] is not None:
            name = accounts.find_tenant(options["tenant"]).name
            return [_shown(key) for key in credentials.list_keys(tenant=name)]
        return [_shown(key) for key in credentials.list_keys()]

    def rotate(self, options: Options) -> Answer:
        return _told(
            credentials.rotate(options["key"], ACTOR, now=clock.now(), keep_s=options["keep_s"])
        )

    def show(self, options: Options) -> Answer:
        key = credentials.find_key(options["key"])
        return _shown(KeyView.of(key)) | limits.describe(key)

    @transaction.atomic
    def set(self, options: Options) -> Answer:
        changes = limit_options.changes(options, required=options["name"] is None)
        if options["name"] is not None:
            credentials.rename(options["key"], options["name"], ACTOR)
        limits.set_for_key(credentials.find_key(options["key"]), changes, ACTOR)
        return self.show(options)

    def disable(self, options: Options) -> Answer:
        return _shown(credentials.disable(options["key"], ACTOR))

    def enable(self, options: Options) -> Answer:
        return _shown(credentials.enable(options["key"], ACTOR))

    def delete(self, options: Options) -> Answer:
        credentials.delete(options["key"], ACTOR)
        return {"access_key": options["key"], "deleted": True}


def _told(issued: Issued) -> dict[str, object]:
    return {
        "tenant": issued.tenant,
        "user": issued.user,
        "access_key": issued.access_key,
        "secret_key": issued.secret_key,
        "expires_at": issued.expires_at,
    }


def _shown(key: KeyView) -> dict[str, object]:
    return {
        "access_key": key.id,
        "tenant": key.tenant,
        "user": key.user,
        "enabled": key.enabled,
        "expires_at": key.expires_at,
        "created": key.created,
        "name": key.name,
        "last_used": key.last_used,
    }
