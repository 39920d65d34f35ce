"""`objstore ssh_key add|list|revoke|host`."""

from __future__ import annotations

import sys
from argparse import ArgumentTypeError
from contextlib import nullcontext
from datetime import timedelta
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
from objstore_core.tenants import accounts
from objstore_core.tenants.models import SshKey
from objstore_features.identity import host_keys, ssh_keys
from objstore_site.processes import listeners


class Command(NounCommand):
    help = "Manage the SSH public keys with which users log in to SFTP."

    def verbs(self) -> None:
        add = self.verb("add", self.add, "Register a public key for a user.").add_argument
        add("public_key", metavar="FILE", type=_read, help="The .pub file; - reads stdin.")
        add("--user", required=True, help="User name.")
        add("--tenant", help="Name or account id (default: the first tenant).")
        add("--root", metavar="BUCKET[/FOLDER]", help="Confine the key to this folder.")
        add("--name", default="", help="What the key is for (default: its comment).")
        add("--expires-s", type=number(1, TEN_YEARS_S), help="Lifetime in seconds.")
        self.verb("list", self.list, "List SSH keys.").add_argument(
            "--tenant", help="Only those of this tenant."
        )
        self.verb("revoke", self.revoke, "Revoke a key, and end its connections.").add_argument(
            "id", metavar="ID", type=UUID, help="The key's id, from `ssh_key list`."
        )
        self.verb("host", self.host, "Show the server's public keys and their fingerprints.")

    def add(self, options: Options) -> Answer:
        if options["root"] == "":
            raise CommandError("--root is empty. Leave it out for a key that is not confined.")
        lifetime_s = options["expires_s"]
        key = ssh_keys.add(
            ACTOR,
            accounts.find_user(options["tenant"] or config().cluster.tenant, options["user"]),
            options["public_key"],
            name=options["name"],
            root=options["root"] or "",
            expires_at=lifetime_s and clock.now() + timedelta(seconds=lifetime_s),
        )
        return ssh_keys.describe(key)

    def list(self, options: Options) -> Answer:
        found = SshKey.objects.select_related("user__tenant").order_by("id")
        if options["tenant"]:
            found = found.filter(user__tenant=accounts.find_tenant(options["tenant"]))
        return [ssh_keys.describe(key) for key in found]

    def revoke(self, options: Options) -> Answer:
        key = SshKey.objects.select_related("user__tenant").filter(pk=options["id"]).first()
        if key is None:
            raise CommandError(f"There is no SSH key {options['id']}.")
        ssh_keys.revoke(ACTOR, key)
        return ssh_keys.describe(key)

    def host(self, options: Options) -> Answer:
        keys = map(
            host_keys.public_key, host_keys.private_keys(listeners.sftp_as_started(config()))
        )
        return [{"fingerprint": ssh_keys.fingerprint(key), "public_key": key} for key in keys]


def _read(path: str) -> str:
    """While parsing, because the command itself may run in another cell."""
    try:
        with nullcontext(sys.stdin) if path == "-" else open(path, encoding="utf-8-sig") as file:
            return file.read(ssh_keys.MAX_TEXT_LENGTH + 1)
    except (OSError, ValueError) as error:
        raise ArgumentTypeError(f"cannot read {path}: {error}") from None
