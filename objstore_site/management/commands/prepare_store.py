"""`manage.py prepare_store`: everything a store needs in its database before it serves.

Migrations, the first tenant with its root key, the console's admin, `credentials.json`; with
`--nodes` also the nodes and drives of this home. What is there already is left alone. The local
runner passes it a socket, and requests the steps of a start one by one.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

from django.core.management import call_command
from django.core.management.base import CommandParser

from objstore_core.base import activation
from objstore_core.base.config import config
from objstore_core.django_helpers.commands import StoreCommand, plain_errors
from objstore_site.home.directory import Home
from objstore_site.home.drives import validate_drives
from objstore_site.hosts.first_credentials import ACTOR, ADMIN
from objstore_site.preparation import (
    actions,
    chart_credentials,
)
from objstore_site.preparation.provisioning import Provisioning
from objstore_site.schema import migrating

__all__ = ["ACTOR", "ADMIN", "Command"]


class Command(StoreCommand):
    """Prepare the database of this home."""

    help = "Migrate the database and create the first tenant, access key and console admin"
    # The runner waits for us; checks are for developers (`manage.py check`).
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument(
            "--nodes",
            action="store_true",
            help="register this home's nodes and drives; on other hosts use `cluster join`",
        )
        parser.add_argument(
            "--drives",
            nargs="+",
            default=[],
            metavar="PATH",
            help="register one node with these drives, and remember them in the home",
        )
        parser.add_argument(
            "--node-address",
            metavar="URL",
            help="URL at which other hosts reach each node; may contain {number} and {port}",
        )
        parser.add_argument(
            "--hook",
            choices=("install", "upgrade"),
            help="for a job whose home is not kept, as in the Helm chart: apply a changed root key"
            " or admin password. Apart from that, `upgrade` only migrates",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        current = config()
        home = Home(current.home)
        paths = validate_drives(current.home, options["drives"])
        home.warnings.unlink(missing_ok=True)
        if activation.sockets:
            actions.serve(current, activation.sockets.pop(), self.stdout.write)
            return
        if options["hook"] == "upgrade":
            call_command("migrate", interactive=False, skip_checks=True, stdout=self.stdout)
        else:
            self._provision(home, paths, options)
        if options["hook"]:
            with plain_errors():
                for line in chart_credentials.apply(current):
                    self.stdout.write(line)

    def _provision(self, home: Home, paths: Sequence[Path], options: dict[str, Any]) -> None:
        provisioning = Provisioning(config(), partial(_warn, home), options["node_address"] or "")
        migrating.migrate()
        provisioning.register(paths, with_nodes=bool(options["nodes"] or paths))
        provisioning.provision()
        if provisioning.has_own_credentials:
            self.stdout.write(f"The access key and the admin's password are in {home.credentials}.")
        provisioning.declare()


def _warn(home: Home, line: str) -> None:
    home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
    with home.warnings.open("a") as file:
        file.write(f"\n{line}" if file.tell() else line)
