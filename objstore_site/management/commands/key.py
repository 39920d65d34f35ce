"""`objstore key create-app|create|list|show|set|rotate|disable|enable|delete`."""

from __future__ import annotations

import socket
from argparse import ArgumentTypeError
from dataclasses import asdict
from datetime import timedelta

from django.core.management.base import CommandError
from django.db import transaction

from objects.services import app_keys
from objects.services.client_settings import ClientSettings
from objects.services.presign import public_endpoint
from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.base.settings import values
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
from objstore_core.tenants.policy.presets import ACCESS_LEVELS
from objstore_core.tenants.values import Issued, KeyView
from objstore_site.processes import listeners


class Command(NounCommand):
    help = "Manage access keys. A secret is shown only when its key is created."

    def verbs(self) -> None:
        self._declare_create_app()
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

    def _declare_create_app(self) -> None:
        says = "Create a user and a key that can use only the given buckets."
        add = self.verb("create-app", self.create_app, says).add_argument
        add("name", metavar="NAME", help="The name of the app, which its user and key get.")
        add(
            "--bucket",
            dest="buckets",
            metavar="BUCKET",
            action="extend",
            type=values.words,
            required=True,
            help="A bucket that it may use. Repeat the flag, or separate names with commas.",
        )
        add("--prefix", default="", help="Limit it to this folder of each bucket.")
        add(
            "--access",
            choices=list(ACCESS_LEVELS),
            required=True,
            help="read lists and downloads, write only uploads, and read-write also deletes.",
        )
        add(
            "--expires",
            metavar="TIME",
            type=_lifetime_s,
            help="Such as 12h or 90d (default: never).",
        )
        add("--tenant", help="Name or account id of the tenant (default: the store's first).")
        add("--env", action="store_true", help="Print a .env file.")

    def create_app(self, options: Options) -> Answer:
        if options["env"] and options["json"]:
            raise CommandError("Choose either --env or --json.")
        lifetime_s = options["expires"]
        wanted = app_keys.AppKey(
            **{name: options[name] for name in ("name", "buckets", "access", "prefix")},
            expires_at=clock.now() + timedelta(seconds=lifetime_s) if lifetime_s else None,
        )
        tenant = accounts.find_tenant(options["tenant"] or config().cluster.tenant)
        with override(listeners.as_started(config())) as started:
            endpoint = public_endpoint(socket.gethostname())
        issued = app_keys.create_unchecked(tenant, wanted, ACTOR)
        client = ClientSettings(
            endpoint=endpoint,
            region=started.s3.region,
            bucket=wanted.buckets[0],
            prefix=wanted.prefix,
            access_key=issued.access_key,
            secret_key=issued.secret_key,
        )
        if options["env"]:
            return client.env_file()
        return {
            **asdict(wanted),
            **asdict(issued),
            "endpoint": client.endpoint,
            "region": client.region,
        }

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


def _lifetime_s(text: str) -> float | None:
    text = text.strip().lower()
    if text == "never":
        return None
    try:
        seconds = float(values.without_time_units(text)) if text[-1:].isalpha() else 0
    except ValueError:
        seconds = 0
    if not 1 <= seconds <= TEN_YEARS_S:
        raise ArgumentTypeError("give a time with its unit, such as 12h or 90d, of up to 3650d")
    return seconds
