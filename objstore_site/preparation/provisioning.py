"""Puts into a migrated database what a store needs before it serves. Each part is idempotent."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from importlib import import_module
from pathlib import Path

from buckets import extra_drives
from buckets.default_policy import apply_setting, choose_while_unused, will_gain_redundancy
from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_core.base.namespace import JOINED_FILE
from objstore_core.jobs import instance, trusted_clock
from objstore_core.jobs.catalogue import OWNERSHIP
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import OutsidePlace
from objstore_core.tenants.keyring import keyring
from objstore_features.namespace.directory import tables
from objstore_features.namespace.models import Namespace
from objstore_site.cell.first_credentials import SHARED
from objstore_site.failover import roster
from objstore_site.home import credentials, membership
from objstore_site.home.directory import Home
from objstore_site.home.drives import present_drives
from objstore_site.hosts import credential_handover, first_credentials, root_record, shared_settings
from objstore_site.hosts.durability import describe_durability, describe_minio_files
from objstore_site.hosts.first_credentials import ACTOR
from objstore_site.preparation import (
    disks,
    minio_brokers,
    minio_webhooks,
    new_copy,
    recognition,
)
from objstore_site.preparation.nodes import register_nodes
from objstore_site.schema import migrating
from objstore_site.startup import database_files
from objstore_site.system.network import bracketed
from storage_nodes.cluster import compression, copy_holds, default_policy, holds, minio_files
from storage_nodes.node import one_drive
from storage_nodes.policy import policy


class Provisioning:
    """Call `register`, `provision` and `declare`, in that order. `say` shows a warning."""

    def __init__(self, config: Config, say: Callable[[str], None], node_address: str = "") -> None:
        scheme = "https" if config.nodes.tls else "http"
        self._address = node_address or f"{scheme}://{bracketed(config.nodes.host)}:{{port}}"
        self._config, self._say = config, say
        self._paths: Sequence[Path] = ()
        self._devices: list[int] | None = None
        self.has_own_credentials = False

    def register(self, paths: Sequence[Path], *, with_nodes: bool = True) -> None:
        """Prepare the keys, and register this home's nodes with `paths` or their usual drives."""
        current, self._paths = self._config, paths
        migrating.prepare_today()
        trusted_clock.observe()
        new_copy.isolate(current, actor=ACTOR)
        if not copy_holds.current():
            (current.home / database_files.HELD_FILE).unlink(missing_ok=True)
        keyring().prepare()
        credentials.make_secret_key(current)
        if with_nodes:
            Home(current.home).run.mkdir(mode=0o711, parents=True, exist_ok=True)
            # Before the registration hides when they last ran, and after it for the new ones.
            recognition.recognize_drives(present_drives(current, paths))
            self._devices = register_nodes(current, self._address, paths, actor=ACTOR)
            recognition.recognize_drives(present_drives(current, paths))

    def provision(self) -> None:
        """Apply the settings that the database keeps, and create the first credentials."""
        current, home, devices = self._config, Home(self._config.home), self._devices
        apply_setting(actor=ACTOR)
        if devices is not None and extra_drives.provide():
            devices = register_nodes(current, self._address, self._paths, actor=ACTOR)
        shared_settings.synchronize(current, actor=ACTOR)
        self._devices = devices
        self.describe_durability()
        self._prepare_credentials(current, home)

    def finish_founding(self) -> None:
        """Once all listed hosts have registered their drives."""
        choose_while_unused(actor=ACTOR)
        self.describe_durability()
        (self._config.home / membership.FOUNDING_FILE).unlink(missing_ok=True)

    def describe_durability(self) -> None:
        """Save what the start says about the default policy."""
        home, devices = Home(self._config.home), self._devices
        if devices is not None:
            text = describe_durability(
                policy(default_policy.current()),
                disks.in_service(devices),
                is_one_drive_home=one_drive.is_marked(home.path),
                will_gain_redundancy=will_gain_redundancy(),
            )
            if files := minio_files.current():
                text += f"\n{describe_minio_files(len(files.drives) - files.needed)}"
            home.durability.write_text(text)

    def declare(self) -> None:
        """Create and change what the settings declare, unless the database is outdated."""
        current = self._config
        if holds.refuses_requests():
            return
        self._warn(compression.apply_setting(actor=ACTOR))
        if current.kms.implied_key:
            implied_key = import_module("objstore_site.preparation.implied_key")
            self._warn(implied_key.create(current.kms.implied_key, ACTOR))
        if current.cluster.default_buckets:
            default_buckets = import_module("objstore_site.declarations.default_buckets")
            self._warn(default_buckets.create_missing(current))
        if current.cluster.apply:
            startup = import_module("objstore_site.declarations.startup")
            self._warn(startup.apply_at_start(current.cluster.apply, current.home))
        instance.forget_harmless_copy()
        if hold := instance.hold():
            self._say(f"{hold.problem} {instance.FIX}")
        elif OutsidePlace.objects.exists():
            enqueue(OWNERSHIP)  # until it has run, a snapshot of the stopped store could come first

    def _prepare_credentials(self, current: Config, home: Home) -> None:
        if not _keeps_credentials(current):
            credential_handover.remember_given(current)
            if not (current.cluster.listed_as and first_credentials.is_applied(current)):
                self._warn(_unused(current, "the cluster's first host"))
            return
        known = credentials.read(home.credentials)
        if (namespace := Namespace.objects.first()) is not None:
            tables.install()
            home.run.mkdir(mode=0o711, parents=True, exist_ok=True)
            (home.run / JOINED_FILE).touch()
            if namespace.directory != namespace.cell:
                own = {"endpoint": credentials.endpoint(current), "region": current.s3.region}
                credentials.write(home.credentials, dict.fromkeys(SHARED, "") | known | own)
                self._warn(_unused(current, f"the directory cell {namespace.directory}"))
                return  # only the directory changes identities
        record = current.home / root_record.SOURCES_FILE
        if current.cluster.listed_as:
            known = root_record.restore(known, record)
        access_key, secret_key = first_credentials.first_key(current, known)
        if current.cluster.minio_webhooks:
            minio_brokers.register(current.cluster.tenant, ACTOR)
            minio_webhooks.register(current.cluster.tenant, ACTOR)
        first_credentials.complete(current, known, access_key, secret_key)
        if current.cluster.minio_identity or strict_paths.exists(record):
            minio_identity = import_module("objstore_site.preparation.minio_identity")
            self._warn(minio_identity.register(record, current.cluster.tenant, ACTOR))
        if current.cluster.listed_as or membership.read(current.home):
            root_record.save(credentials.read(home.credentials), record)
        self.has_own_credentials = True

    def _warn(self, lines: Iterable[str]) -> None:
        for line in lines:
            self._say(line)


def _keeps_credentials(current: Config) -> bool:
    """The first host does. Once it is removed, the listed host that took over, or the oldest."""
    if not membership.has_joined(current.home):
        return True
    found = roster.read(current.home) if current.cluster.listed_as else None
    if found is None or found.find(membership.FIRST_NODE):
        return False
    keeper = found.find(root_record.last().get("host", "")) or found.hosts[0]
    return keeper.name == membership.node_name(current.home)


def _unused(current: Config, responsible: str) -> list[str]:
    """Name what was given to a host that registers neither the root key nor event targets."""
    lines = []
    if current.cluster.minio_identity:
        lines.append(f"MINIO_IDENTITY_* has no effect here; only {responsible} applies it.")
    if current.cluster.access_key:
        lines.append(f"The given root key has no effect here; only {responsible} sets it.")
    if current.cluster.minio_webhooks:
        lines.append(
            "MINIO_NOTIFY_* has no effect here. Register the targets with"
            " `objstore events add NAME --format minio --url URL`."
        )
    return lines
