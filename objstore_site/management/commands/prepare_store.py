"""`manage.py prepare_store`: everything a store needs in its database before it serves.

Migrations, the first tenant with its root key, the console's admin, `credentials.json`; with
`--nodes` also the nodes and drives of this home. The local runner calls it at every start; what is
there already is left alone.
"""

from __future__ import annotations

import sys
from argparse import SUPPRESS
from collections.abc import Iterable
from importlib import import_module
from pathlib import Path
from typing import Any

from django.contrib.auth.hashers import make_password
from django.core.management.base import CommandParser
from django.db import connection

from buckets import extra_drives
from buckets.default_policy import apply_setting, will_gain_redundancy
from objstore_core.base.config import Config, config
from objstore_core.base.namespace import JOINED_FILE
from objstore_core.django_helpers.commands import StoreCommand
from objstore_core.tenants.keyring import keyring
from objstore_features.namespace.directory import tables
from objstore_features.namespace.models import Namespace
from objstore_site.cell.first_credentials import SHARED
from objstore_site.home import credentials, membership
from objstore_site.home.directory import Home
from objstore_site.home.drives import present_drives, validate_drives
from objstore_site.hosts import shared_settings
from objstore_site.hosts.durability import describe_durability
from objstore_site.keys.export_format import DerivedKey
from objstore_site.local.stages import NEEDS_RECOVERY, Stage
from objstore_site.preparation import (
    disks,
    first_credentials,
    host,
    minio_brokers,
    minio_webhooks,
    new_copy,
)
from objstore_site.preparation.first_credentials import ACTOR, ADMIN
from objstore_site.preparation.nodes import register_nodes
from objstore_site.schema import migrating
from objstore_site.system import ahead
from objstore_site.system.network import bracketed
from storage_nodes.cluster import compression, default_policy, holds
from storage_nodes.node import one_drive
from storage_nodes.policy import policy
from storage_nodes.volumes import probe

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
        # For the runner.
        parser.add_argument("--stage", type=Stage, help=SUPPRESS)
        parser.add_argument("--damage", default="", help=SUPPRESS)

    def handle(self, *args: Any, **options: Any) -> None:
        current = config()
        home = Home(current.home)
        paths = validate_drives(current.home, options["drives"])
        stage = options["stage"]
        home.warnings.unlink(missing_ok=True)
        if stage is Stage.REFRESH:
            probe.forget()
        if stage is not None:
            _warn(home, host.restore_home(current, paths))
        if stage is Stage.RECOVER:
            automatic = import_module("objstore_site.preparation.recovery")
            drives = present_drives(current, paths)
            recovery = automatic.Recovery(current, drives, lambda line: _warn(home, [line]))
            recovery.run(options["damage"])
        elif stage is Stage.REFRESH:
            _warn(home, host.take_in_new_disks(current, actor=ACTOR))
            host.save(current)
        else:
            if stage is Stage.COMPARE and not home.credentials.exists():
                ahead.start(make_password, current.cluster.admin_password)
                if not paths:  # the keys go onto drives in the home by default
                    ahead.start(DerivedKey.of, current.cluster.secret_key)
            migrating.migrate()
            if stage is Stage.COMPARE:
                connection.ensure_connection()
                drives = present_drives(current, paths)
                if host.needs_recovery(current, connection.connection, drives):
                    sys.exit(NEEDS_RECOVERY)
            self._prepare(current, paths, options)

    def _prepare(self, current: Config, paths: list[Path], options: dict[str, Any]) -> None:
        home = Home(current.home)
        migrating.prepare_today()
        new_copy.isolate(current, actor=ACTOR)
        keyring().prepare()
        credentials.make_secret_key(current)
        scheme = "https" if current.nodes.tls else "http"
        address = options["node_address"] or f"{scheme}://{bracketed(current.nodes.host)}:{{port}}"
        devices = None
        if options["nodes"] or paths:
            home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
            devices = register_nodes(current, address, paths, actor=ACTOR)
        if options["stage"] and (lines := list(host.take_in_new_disks(current, actor=ACTOR))):
            _warn(home, lines)
            devices = register_nodes(current, address, paths, actor=ACTOR)
        apply_setting(actor=ACTOR)
        if devices is not None and extra_drives.provide():
            devices = register_nodes(current, address, paths, actor=ACTOR)
        shared_settings.synchronize(current, actor=ACTOR)
        if devices is not None:
            home.durability.write_text(
                describe_durability(
                    policy(default_policy.current()),
                    disks.in_service(devices),
                    is_one_drive_home=one_drive.is_marked(home.path),
                    will_gain_redundancy=will_gain_redundancy(),
                )
            )
        self._prepare_credentials(current, home)
        if options["stage"]:
            host.release_jobs(current)
            host.save(current)
        if holds.refuses_requests():
            return
        _warn(home, compression.apply_setting(actor=ACTOR))
        if current.cluster.default_buckets:
            default_buckets = import_module("objstore_site.declarations.default_buckets")
            _warn(home, default_buckets.create_missing(current))
        if current.cluster.apply:
            startup = import_module("objstore_site.declarations.startup")
            _warn(home, startup.apply_at_start(current.cluster.apply, current.home))

    def _prepare_credentials(self, current: Config, home: Home) -> None:
        if membership.has_joined(current.home):
            _warn_of_unused(current, "the cluster's first host")
            return  # the first host keeps the first key and the admin's password
        known = credentials.read(home.credentials)
        if (namespace := Namespace.objects.first()) is not None:
            tables.install()
            home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
            (home.run / JOINED_FILE).touch()
            if namespace.directory != namespace.cell:
                own = {"endpoint": credentials.endpoint(current), "region": current.s3.region}
                credentials.write(home.credentials, dict.fromkeys(SHARED, "") | known | own)
                _warn_of_unused(current, f"the directory cell {namespace.directory}")
                return  # only the directory changes identities
        access_key, secret_key = first_credentials.first_key(current, known)
        if current.cluster.minio_webhooks:
            minio_brokers.register(current.cluster.tenant, ACTOR)
            minio_webhooks.register(current.cluster.tenant, ACTOR)
        first_credentials.complete(current, known, access_key, secret_key)
        record = current.home / "minio-identity-sources"
        if current.cluster.minio_identity or record.exists():
            minio_identity = import_module("objstore_site.preparation.minio_identity")
            _warn(home, minio_identity.register(record, current.cluster.tenant, ACTOR))
        self.stdout.write(f"The access key and the admin's password are in {home.credentials}.")


def _warn_of_unused(current: Config, responsible: str) -> None:
    """Name what was given to a host that registers neither the root key nor event targets."""
    lines = []
    if current.cluster.minio_identity:
        lines.append(f"MINIO_IDENTITY_* has no effect here; only {responsible} applies it.")
    if current.cluster.access_key:
        lines.append(f"The given root key has no effect here; only {responsible} sets it.")
    if current.cluster.minio_webhooks:
        lines.append(
            "MINIO_NOTIFY_* has no effect here. Register the targets with"
            " `objstore events add NAME --format minio`."
        )
    _warn(Home(current.home), lines)


def _warn(home: Home, lines: Iterable[str]) -> None:
    """Add to the lines that the runner shows."""
    for line in lines:
        home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
        with home.warnings.open("a") as file:
            file.write(f"\n{line}" if file.tell() else line)
