"""Puts a new drive in the place of a lost one. Runs on the drive's host.

The lost drive stays `gone` while any segment names it, so its disk can still be brought back. The
health loop removes it afterwards.
"""

from __future__ import annotations

import os
from pathlib import Path

from django.db import transaction
from django.db.models import QuerySet

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from storage_nodes.cluster import registration
from storage_nodes.history_models import DriveCoverage
from storage_nodes.models import Drive
from storage_nodes.node import added_drives, named_drives, stalls
from storage_nodes.node.identity import LOCATION, DriveRefused, format_drive
from storage_nodes.volumes import probe

REPLACED = "It was replaced, and is removed once its data is rebuilt."


def replace(lost: Drive, *, actor: str) -> Drive:
    """Format the lost drive's empty path, which its node then serves. Repair fills it."""
    path = Path(lost.path)
    if why := probe.failures([path]).get(path):
        raise InvalidRequest(f"{path} cannot be used: {why}. Mount the new disk there first.")
    try:
        identity = format_drive(path, registration.cluster_key().cluster)
    except (DriveRefused, OSError) as error:
        raise InvalidRequest(f"User {os.geteuid()} cannot make {path} a drive: {error}") from None
    if known := Drive.objects.filter(uuid=identity.drive).first():
        raise InvalidRequest(f"{path} still holds drive {known.pk}, so nothing was replaced.")
    with transaction.atomic():
        statements.rows("SELECT drives_gone(ARRAY[%s::integer], '')", lost.pk)
        Drive.objects.filter(pk=lost.pk).update(reason=REPLACED)
        new = registration.drive_row(lost.node, path, identity.drive, lost.group)
        Drive.objects.filter(pk=new.pk).update(weight=lost.weight)
        audit.record(actor, "drive.replace", str(lost.pk), path=lost.path, by=new.pk)
    return new


def was_replaced(drive: Drive) -> bool:
    """Whether it is out of service only because another drive was put in its place."""
    if drive.state not in (Drive.State.GONE, Drive.State.REMOVED) or drive.draining:
        return False
    # If it has changes that the database lacks, an operator has given those up by removing it.
    in_doubt = DriveCoverage.objects.filter(drive=drive).exclude(state=DriveCoverage.State.COVERED)
    if drive.state == Drive.State.REMOVED and in_doubt.exists():
        return False
    return drive.reason == REPLACED or _stand_ins(drive, drive.path).exists()


@transaction.atomic
def take_back(drive: Drive, path: Path, *, actor: str) -> list[int]:
    """Put a replaced drive that is at `path` again into service. Returns its stand-ins."""
    stand_ins = list(_stand_ins(drive, str(path)).values_list("pk", flat=True))
    statements.rows("SELECT drives_gone(%s::integer[], '')", stand_ins)
    Drive.objects.filter(pk__in=stand_ins).update(reason=REPLACED)
    Drive.objects.filter(pk=drive.pk).update(
        state=Drive.State.ACTIVE, path=str(path), reason="", gone_since=None
    )
    audit.record(actor, "drive.take_back", str(drive.pk), path=str(path), instead_of=stand_ins)
    return stand_ins


def _stand_ins(drive: Drive, path: str) -> QuerySet[Drive]:
    others = Drive.objects.filter(node=drive.node_id, path=path).exclude(pk=drive.pk)
    return others.exclude(state=Drive.State.REMOVED)


def require_local(drive: Drive) -> None:
    """Another host's drive may have the same path as one of ours."""
    if not strict_paths.is_dir(config().home / "nodes" / drive.node.name):
        raise InvalidRequest(f"Run this on the host of {drive.node.name}, with that node's home.")
    # In a copy of a store, the database still has the paths of the original's drives.
    if not _is_listed(config().home, Path(drive.path)):
        raise InvalidRequest(
            f"This home does not use {drive.path}, so nothing was replaced. Add the new disk with"
            f" `objstore drive add PATH`, and then run `objstore drive remove {drive.pk}`."
        )


def _is_listed(home: Path, path: Path) -> bool:
    if not strict_paths.exists(
        home / LOCATION
    ):  # `objstore serve` takes its drives from the command line
        return True
    named = named_drives.read(home)
    if path in (*named, *added_drives.of_home(home)):
        return True
    return not named and home.resolve() in map(Path.resolve, path.parents)


def advice(number: int, path: str, state: str, reason: str) -> tuple[str, str]:
    """What is wrong with a drive that is not in service, and what to do about it."""
    if state == Drive.State.FENCED and reason == stalls.REASON:
        return (
            f"Drive {number} at {path} gets no new data, because its writes hang.",
            "It returns once they complete. If the disk is failing, run"
            f" `objstore drive remove --force {number}`.",
        )
    if state == Drive.State.FENCED:
        return (
            f"Drive {number} at {path} takes no writes after {reason}.",
            f"Correct that. If the fence stays, run `objstore drive clear-fence {number}`.",
        )
    problem = f"Drive {number} at {path} is missing. {reason}".rstrip(". ") + "."
    if reason == REPLACED:
        return problem, "Follow that with `objstore jobs list --family repair`."
    if added_drives.NOT_COPIED in Path(path).parts:
        return problem, (
            "It was absent when this home was copied or moved. If no original needs it, run"
            f" `objstore drive add PATH` with its path, or else `objstore drive remove {number}`."
        )
    return problem, (
        "Mount its disk or an empty one there. To use the directory as it is, run"
        f" `objstore drive replace {number}`."
    )
