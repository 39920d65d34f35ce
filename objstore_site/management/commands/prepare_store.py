"""`manage.py prepare_store`: everything a store needs in its database before it serves.

Migrations, the first tenant with its root key, the console's admin, `credentials.json`; with
`--nodes` also the nodes and drives of this home. The local runner calls it at every start; what is
there already is left alone.
"""

from __future__ import annotations

import secrets
from collections.abc import Hashable, Sequence
from contextlib import suppress
from typing import Any

from django.contrib.auth.models import User
from django.core.management import call_command
from django.core.management.base import CommandError, CommandParser
from django.db import OperationalError, connection
from django.db.migrations.executor import MigrationExecutor

from buckets.default_policy import apply_setting
from objstore_core.base.config import Config, config, environment
from objstore_core.base.errors import StoreError
from objstore_core.base.namespace import JOINED_FILE
from objstore_core.django_helpers.commands import StoreCommand
from objstore_core.jobs import partitions
from objstore_core.tenants import accounts, tokens
from objstore_core.tenants import credentials as keys
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccessKey, Role, Tenant
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination
from objstore_features.namespace.directory import tables
from objstore_features.namespace.models import Namespace
from objstore_site.cell.first_credentials import SHARED
from objstore_site.hosts import membership, shared_settings
from objstore_site.hosts.network import bracketed
from objstore_site.local import credentials
from objstore_site.local.drives import validate_drives
from objstore_site.local.durability import describe_durability
from objstore_site.local.home import Home
from objstore_site.local.nodes import register_nodes
from objstore_site.preparation import functions
from objstore_site.server import variables, webhooks
from storage_nodes.cluster import default_policy
from storage_nodes.models import Drive
from storage_nodes.policy import policy

ACTOR = "make run"
ADMIN = "admin"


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

    def handle(self, *args: Any, **options: Any) -> None:
        current = config()
        home = Home(current.home)
        paths = validate_drives(current.home, options["drives"])
        _migrate()
        _prepare_today()
        keyring().prepare()
        credentials.make_secret_key(current)
        scheme = "https" if current.nodes.tls else "http"
        address = options["node_address"] or f"{scheme}://{bracketed(current.nodes.host)}:{{port}}"
        devices = None
        if options["nodes"] or paths:
            home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
            devices = register_nodes(current, address, paths, actor=ACTOR)
        apply_setting(actor=ACTOR)
        shared_settings.synchronize(current, actor=ACTOR)
        if devices is not None:
            home.durability.write_text(
                describe_durability(policy(default_policy.current()), _disks(devices))
            )
        home.warnings.unlink(missing_ok=True)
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
        access_key, secret_key = _first_key(current, known)
        if current.cluster.minio_webhooks:
            _register_webhooks(current.cluster.tenant)
        admin_user = _admin_name(current, known)
        password, hashed = _admin(current, known, admin_user)
        wanted = {
            "endpoint": credentials.endpoint(current),
            "region": current.s3.region,
            "access_key": access_key,
            "secret_key": secret_key,
            "api_token": _api_token(current, known),
            "admin_user": admin_user,
            "admin_password": password,
            "admin_password_hash": hashed,
        }
        if wanted != known:
            credentials.write(home.credentials, wanted)
        self.stdout.write(f"The access key and the admin's password are in {home.credentials}.")


def _migrate() -> None:
    """Only where something is to be done: looking costs a tenth of trying."""
    executor = MigrationExecutor(connection)
    is_behind = executor.migration_plan(executor.loader.graph.leaf_nodes())
    if is_behind or not functions.are_installed():
        call_command("migrate", interactive=False, verbosity=0, skip_checks=True)


def _prepare_today() -> None:
    """Before the first row of today is written."""
    for table in partitions.BY_DAY:
        # In use, it is that of a store that runs, whose `partitions` job makes them.
        with suppress(OperationalError):
            partitions.prepare(table)


def _first_key(current: Config, known: dict[str, str]) -> tuple[str, str]:
    """The root key of the first tenant: the given one, the one told before or its successor.

    Empty when that is served no more: an operator's decision is not undone.
    """
    given, told = current.cluster, known.get("access_key")
    if not Tenant.objects.filter(name=given.tenant).exists():
        is_taken = AccessKey.objects.filter(pk=told).exists()  # by a tenant of another name
        created = accounts.create_tenant(
            given.tenant,
            actor=ACTOR,
            access_key=given.access_key or (None if is_taken else told),
            secret_key=given.secret_key or (None if is_taken else known.get("secret_key")),
        )
        return created.access_key, created.secret
    root = accounts.find_user(given.tenant)
    if given.access_key or given.secret_key or told is None:
        key_id, secret = given.access_key or told or None, given.secret_key or None
        told = keys.ensure(root, ACTOR, key_id=key_id, secret=secret).access_key
    served = keys.present(root, told)
    return (served.access_key, served.secret_key) if served else ("", "")


def _warn_of_unused(current: Config, responsible: str) -> None:
    """Name what was given to a host that registers neither the root key nor event targets."""
    lines = []
    if current.cluster.access_key:
        lines.append(f"The given root key has no effect here; only {responsible} sets it.")
    if current.cluster.minio_webhooks:
        lines.append(
            "MINIO_NOTIFY_WEBHOOK_* has no effect here. Register the targets with"
            " `objstore events add NAME --format minio`."
        )
    if lines:
        home = Home(current.home)
        home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
        home.warnings.write_text("\n".join(lines))


def _register_webhooks(tenant: str) -> None:
    """Make the targets of MinIO's variables what these say. One that exists keeps its tenant."""
    for name, webhook in webhooks.enabled(variables.gather(environment())).items():
        exists = EventTarget.objects.filter(name=name).exists()
        try:
            targets.add(
                name,
                "webhook",
                Destination(url=webhook.url, token=webhook.token),
                tenant=None if exists else tenant,
                format="minio",
                update=exists,
                actor=ACTOR,
            )
        except StoreError as error:
            raise CommandError(f"MINIO_NOTIFY_WEBHOOK_*_{name}: {error.message}") from None


def _api_token(current: Config, known: dict[str, str]) -> str:
    """This home's operator token. Once it is revoked, the entry stays empty."""
    saved = known.get("api_token")
    if saved == "":
        return ""
    if saved and (token := tokens.find(saved)):
        return saved if tokens.is_valid(token) else ""
    root = accounts.find_user(current.cluster.tenant)
    return tokens.issue(root, "credentials.json", role=Role.OPERATOR, actor=ACTOR)[1]


def _admin_name(current: Config, known: dict[str, str]) -> str:
    """The name of the console's admin. A new one retires the login and root key of the former."""
    former = known.get("admin_user") or ADMIN
    name = current.cluster.admin_user or former
    if name == former:
        return name
    if not User.objects.filter(username=name).exists():
        User.objects.filter(username=former).update(username=name)
    elif User.objects.filter(username=former).exists():
        raise CommandError(f"Another user of the console is already named {name}.")
    is_replaced = current.cluster.access_key == name and known.get("access_key") == former
    if is_replaced and AccessKey.objects.filter(pk=former).exists():
        keys.delete(former, ACTOR)
    return name


def _admin(current: Config, known: dict[str, str], name: str) -> tuple[str, str]:
    """The password of the console's admin, as far as we know it, and its hash."""
    given, told = current.cluster.admin_password, known.get("admin_password")
    user = User.objects.filter(username=name).first()
    # Trying a password takes a tenth of a start: only when its hash has changed.
    if user is not None and told is not None and given in ("", told):
        if user.password == known.get("admin_password_hash") or user.check_password(told):
            return told, user.password
        if not given:
            return "", user.password  # somebody has chosen another
    if user is not None and user.last_login and told is None and not given:
        return "", user.password  # another home told it, or this one's file is lost
    if user is None and not given and User.objects.filter(is_superuser=True).exists():
        return "", ""  # an operator has put another in its place
    password = given or told or secrets.token_urlsafe(12)
    user = user or User(username=name, is_staff=True, is_superuser=True)
    user.set_password(password)
    user.save()
    return password, user.password


def _disks(own: Sequence[int]) -> Sequence[Hashable]:
    """The disk of each drive in service: those of all hosts, if there are others."""
    in_service = Drive.objects.filter(state=Drive.State.ACTIVE)
    rows = list(in_service.values_list("pk", "node__host", "device"))
    if membership.read(config().home) is None or len(rows) <= len(own):
        return own
    return [(host, -pk if device is None else device) for pk, host, device in rows]
