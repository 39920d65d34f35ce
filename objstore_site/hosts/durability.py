"""The start banner's statement of which failures a store on this machine survives."""

from __future__ import annotations

import importlib
from collections.abc import Hashable, Sequence
from dataclasses import dataclass

from objstore_core.base.config import Config
from objstore_core.base.wording import counted
from objstore_site.home import membership
from storage_nodes.policy import StoragePolicy
from storage_nodes.volumes import failure_domains


@dataclass(frozen=True)
class UnknownDisk:
    """Stands for the physical disk of a file system that does not show it."""

    file_system: Hashable


def describe_durability(
    policy: StoragePolicy,
    devices: Sequence[Hashable],
    *,
    is_one_drive_home: bool = False,
    will_gain_redundancy: bool = False,
) -> str:
    """A few lines about new buckets; `devices` has the physical disk of each drive present."""
    count = len(devices)
    if will_gain_redundancy and count > 1:
        return (
            f"The default policy changes from {policy.name} once the {count} drives are online.\n"
            "Objects gain redundancy as they are rewritten; `objstore doctor` names what has none."
        )
    lines = [f"New buckets use {policy.name} on {counted(count, 'drive')}."]
    if count < policy.width:
        lines.append(f"That policy needs {counted(policy.width, 'drive')}: add or replace drives.")
        policy = policy.staged()
    losses = min(policy.width, count) - policy.needed
    if losses < 1:
        lines.append("There is no redundancy: if a drive fails, its data is lost.")
        lines.append("Damage is detected but not repaired.")
        if is_one_drive_home:
            lines.append(
                "`objstore server --erasure-coding DIR` repairs damage, for 1.5 times the space."
            )
        elif count > 1:
            lines.append("Set --default-policy to keep more than one copy.")
        return "\n".join(lines)
    lines.append(f"Their data survives the loss of {counted(losses, 'drive')}.")
    if (at_first := policy.copies_fast - 1) < losses:
        lines.append(f"Recently written objects survive the loss of at least {at_first}.")
    file_systems = len(set(devices))
    if file_systems == 1:
        lines.append("All drives are on one disk: nothing survives the loss of that disk.")
    elif file_systems < count:
        lines.append(f"The drives share {file_systems} disks: one failure can take several drives.")
    if file_systems > 1 and any(isinstance(one, UnknownDisk) for one in devices):
        lines.append(failure_domains.UNKNOWN_DISKS)
    return "\n".join(lines)


def describe_minio_files(spare_drives: int) -> str:
    """A line about the objects that are not converted yet."""
    start = "Until they are converted, MinIO's objects"
    if spare_drives < 1:
        return f"{start} have no redundancy."
    return f"{start} survive the loss of {counted(spare_drives, 'drive')}."


def describe_service(config: Config) -> str:
    """Whether the database survives a host, as of now. Only `cluster status` also judges drives."""
    if membership.read(config.home) is None and not config.database.url:
        return "The service stops with this host. Three hosts make it highly available."
    # By name: only hosts of a cluster need what it loads.
    overview = importlib.import_module("objstore_site.failover.overview")
    fails_over, reason = overview.current(config).host_loss()
    if fails_over is False:
        reason = f"For now, the service does not survive the loss of a host. {reason}"
    return f"{reason}\n`objstore cluster status` says what the service and the data survive."
