"""Checks of this host's set-up. They change nothing, and each finding has its remedy."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Iterator
from pathlib import Path

from django.db import DatabaseError, connection
from django.db.migrations.executor import MigrationExecutor

from objstore_core.base import clock
from objstore_core.base.config import Config
from objstore_core.base.errors import CapabilityRefused, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.version import VERSION
from objstore_core.django_helpers import statements
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey
from objstore_core.tenants.keyring import keyring
from objstore_site.hosts import (
    certificate,
    database_disk,
    redundancy,
    service,
    shared_settings,
    sharing,
    stored_policies,
)
from objstore_site.keys import status as key_status
from objstore_site.processes import safety
from objstore_site.recovery import findings as backup_findings
from objstore_site.system.findings import Finding
from storage_nodes.cluster import replacement
from storage_nodes.cluster.registration import cluster_key
from storage_nodes.cluster.retired import current_nodes
from storage_nodes.models import Drive, Node
from storage_nodes.node import keyfile
from storage_nodes.node.host import this_host
from storage_nodes.stores.http import HttpNode
from storage_nodes.volumes import failure_domains, probe, system_disk, volume

MAX_SKEW_S = 2.0
NEEDS_DATABASE = Finding("This check needs the database.", "Fix that first.", "warning")
_SYNC_CLOCKS = "Run chrony or systemd-timesyncd on every host."
_COPY_KEYS = "Restore the keys directory from a backup or from another host."
_REACH_PROVIDER = "Give this host the OBJSTORE_KMS_* settings and access to the provider."


def examine(config: Config) -> dict[str, list[Finding]]:
    """The findings of each check; none if it passed."""
    results = {}
    for name, (check, fix) in _CHECKS.items():
        findings: list[Finding] = []
        try:
            findings.extend(check(config))
        except StoreError as error:
            findings.append(Finding(error.message, fix))
        except OSError as error:
            findings.append(Finding(str(error), fix))
        except DatabaseError:
            findings.append(NEEDS_DATABASE)
        results[name] = findings
    return results


def _database(config: Config) -> Iterator[Finding]:
    safety.refuse_unsafe_database(config)
    executor = MigrationExecutor(connection)
    if executor.migration_plan(executor.loader.graph.leaf_nodes()):
        yield Finding("The schema is older than this program.", "Run `objstore prepare_store`.")
        return
    needed = safety.connections_needed(config) * current_nodes().values("host").distinct().count()
    if int(statements.one("SHOW max_connections")) < needed:
        yield Finding(
            f"Hosts like this one can open {needed} connections together.",
            "Raise max_connections.",
            "warning",
        )


def _redis(config: Config) -> Iterator[Finding]:
    if config.redis.url:
        safety.refuse_absent_redis(config)
    else:
        yield Finding("No Redis is known.", "Start the store, or set REDIS_URL.")


def _keys(config: Config) -> Iterator[Finding]:
    for file in (
        config.crypto.master_key_file,
        config.nodes.key_file,
        config.console.secret_key_file,
    ):
        if file.stat().st_mode & 0o007:
            yield Finding(f"{file} is open to all users.", "Run chmod 600 on it.", "warning")
    keyring().verify()
    cluster_key()
    yield from key_status.check(config)


def _kms(config: Config) -> Iterator[Finding]:
    for key in KmsKey.objects.filter(enabled=True).order_by("name"):
        try:
            control.check(key)
        except StoreError as error:
            yield Finding(f"{key.name}: {error.message}", _REACH_PROVIDER)
            return  # each further key could take a time-out


def _clock(config: Config) -> Iterator[Finding]:
    before = clock.timestamp()
    yield from _skew("the database", before, statements.one("SELECT clock_timestamp()").timestamp())


def _skew(other: str, before: float, theirs: float) -> Iterator[Finding]:
    """`theirs` was read between `before` and now."""
    if (apart := max(before - theirs, theirs - clock.timestamp())) > MAX_SKEW_S:
        yield Finding(f"The clock of {other} is {apart:.0f} s from this host's.", _SYNC_CLOCKS)


def _nodes(config: Config) -> Iterator[Finding]:
    secret = keyfile.load(config.nodes.key_file).secret
    nodes: dict[Node, list[Drive]] = {}
    for drive in Drive.objects.exclude(state=Drive.State.REMOVED).select_related("node"):
        nodes.setdefault(drive.node, []).append(drive)

    async def ask_all() -> list[list[Finding]]:
        return await asyncio.gather(*(_node(*pair, secret) for pair in nodes.items()))

    for findings in asyncio.run(ask_all()):
        yield from findings


async def _node(node: Node, drives: list[Drive], secret: bytes) -> list[Finding]:
    client, before = HttpNode(node.address, secret=secret, timeout_s=10), clock.timestamp()
    try:
        answer = await client.drives(node.name)
    except CapabilityRefused as error:
        return [Finding(f"{node.name}: {error.message}", f"Compare the node keys. {_SYNC_CLOCKS}")]
    except StoreError as error:
        return [
            Finding(
                f"{node.name}: {error.message}",
                f"Start it, and allow {node.address} in the firewall.",
            )
        ]
    finally:
        await client.close()
    findings = list(_skew(node.name, before, answer.get("time", before)))
    if (version := answer.get("version", "an earlier release")) != VERSION:
        findings.append(
            Finding(
                f"{node.name} runs {version}; this is {VERSION}.", "Finish the upgrade.", "warning"
            )
        )
    serving = {line["uuid"] for line in answer["drives"] if line["state"] == "serving"}
    return findings + [
        Finding(*replacement.advice(drive.pk, drive.path, drive.state, drive.reason))
        if drive.state == Drive.State.FENCED
        else Finding(
            f"{node.name} does not serve {drive.path}.",
            "Mount it; `objstore drive list` shows the reason.",
        )
        for drive in drives
        if str(drive.uuid) not in serving
    ]


def _file_systems(config: Config) -> Iterator[Finding]:
    drives = Drive.objects.filter(node__host=this_host()).exclude(state=Drive.State.REMOVED)
    responsive = probe.responsive(Path(drive.path) for drive in drives)
    volumes = []
    for drive in (one for one in drives if Path(one.path) in responsive):
        path = Path(os.path.realpath(drive.path))
        volumes.append(volume.describe(path))
        # A trial store keeps its drives in its home, on purpose.
        is_trial = path.is_relative_to(config.home.resolve() / "drives")
        if not is_trial and strict_paths.is_dir(path) and system_disk.holds(path):
            yield Finding(
                f"Drive {drive.pk} at {drive.path} is on the system disk.",
                f"{system_disk.REMEDY} To move it, add the right disk and drain this drive.",
                "warning",
            )
    yield from _volume_findings(volumes)


def _volume_findings(volumes: list[volume.Volume]) -> Iterator[Finding]:
    """`volumes` has the volume of each drive."""
    for one in dict.fromkeys(volumes):
        drives = f"Drives on {one.mount_point} ({one.kind or 'unknown'})"
        if one.is_volatile:
            fix = "Use a local disk with XFS or ext4."
            yield Finding(f"{drives} may not keep their data.", fix, "warning")
        elif one.unsafe_options:
            yield Finding(one.unsafe_options_text, "Stop the store, and remove them.", "warning")
        elif not one.is_local:
            text = f"{drives} survive a power cut only if that file system honours fsync."
            yield Finding(text, "See the manual's table of file systems.", "warning")
    domains = failure_domains.group((one.device, one.disks) for one in volumes)
    for domain in sorted(set(domains.values())):
        members = [one for one in volumes if domains[one.device] == domain]
        if len(members) > 1:
            disks = sorted({name for one in members for name in one.disks})
            shared = ", ".join(disks) or members[0].mount_point
            text = f"{len(members)} drives share {shared} and fail together."
            yield Finding(text, "Give each drive a disk.", "warning")
    if len(set(domains.values())) > 1 and not all(one.disks for one in volumes):
        yield Finding(failure_domains.UNKNOWN_DISKS, "Check that each has its own.", "warning")


def _console(config: Config) -> Iterator[Finding]:
    if config.console.url and not config.proxy.trusted:
        text = (
            "Any peer on a private network can choose its address for the console's log-in limits."
        )
        yield Finding(text, "Set proxy.trusted to the proxy's address, or to 127.0.0.1.", "warning")
    if config.console.debug:
        text = "The console's error pages show its settings and variables to everybody."
        yield Finding(text, "Turn console.debug off.", "warning")


_CHECKS: dict[str, tuple[Callable[[Config], Iterator[Finding]], str]] = {
    "members": (service.check_members, "Run `objstore cluster members`."),
    "database": (_database, "Start the store, or correct DATABASE_URL or the setting named."),
    "database disk": (database_disk.check, "Run `objstore status`."),
    "redis": (_redis, "Start Redis, or correct REDIS_URL."),
    "keys": (_keys, _COPY_KEYS),
    "certificate": (certificate.check, certificate.RENEW),
    "kms": (_kms, _REACH_PROVIDER),
    "clock": (_clock, _SYNC_CLOCKS),
    "nodes": (_nodes, _COPY_KEYS),
    "settings": (shared_settings.check, "Run `objstore cluster settings`."),
    "redundancy": (redundancy.check, "Run `objstore cluster status`."),
    "service": (service.check_service, "Run `objstore cluster status`."),
    "backups": (backup_findings.check, "Run `objstore backup list`."),
    "file systems": (_file_systems, "Check that /proc and the drives are mounted."),
    "policies": (stored_policies.check, stored_policies.FIX),
    "console": (_console, "Check the console's settings."),
    "sharing": (sharing.check, "Run `objstore remote list` and `objstore events list`."),
}
