"""`objstore key`, with the verb `create-app`, which also needs the buckets and the endpoint."""

from __future__ import annotations

import socket
from argparse import ArgumentTypeError
from dataclasses import asdict
from datetime import timedelta

from django.core.management.base import CommandError

from objects.services import app_keys
from objects.services.client_settings import ClientSettings
from objects.services.presign import public_endpoint
from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.base.settings import values
from objstore_core.django_helpers.commands import ACTOR, TEN_YEARS_S, Answer, Options
from objstore_core.tenants import accounts
from objstore_core.tenants.management.commands import key
from objstore_core.tenants.policy.presets import ACCESS_LEVELS
from objstore_site.processes import listeners


class Command(key.Command):
    def verbs(self) -> None:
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
        super().verbs()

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
