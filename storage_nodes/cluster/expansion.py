"""Adds a drive to a running node. Runs on the node's host, because a node never formats."""

import asyncio
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from django.db import transaction
from django.db.models import Count, Q

from objstore_core.base.config import config
from objstore_core.base.errors import (
    ConfigurationError,
    InvalidArgument,
    InvalidRequest,
    NodeUnreachable,
)
from objstore_core.base.io import strict_paths
from objstore_core.jobs.catalogue import REBALANCE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit
from storage_nodes.cluster import registration
from storage_nodes.models import Drive, Node
from storage_nodes.node import added_drives
from storage_nodes.node.host import this_host
from storage_nodes.node.identity import IDENTITY, LOCATION, DriveRefused, format_drive
from storage_nodes.node.keyfile import load
from storage_nodes.policy import DEFAULT_GROUP, group_name
from storage_nodes.stores.http import HttpNode

_LOCATION_WITHIN_S = 20.0


def add_drive(
    directory: str, *, node_name: str | None = None, group: str = DEFAULT_GROUP, actor: str
) -> Drive:
    """Format an empty directory, have the node serve it, and queue a rebalance. Idempotent.

    The default node is the one on this host with the fewest drives.
    """
    group = group_name(group)
    path = Path(os.path.abspath(os.path.expanduser(directory.strip())))
    if not directory.strip() or not os.path.isdir(path):
        raise InvalidArgument(
            f"{directory!r} is not a directory. Mount the disk there, or create it."
        )
    was_formatted = strict_paths.may_exist(path / IDENTITY)
    known = _registered_at(path)
    if known and not was_formatted:
        raise InvalidRequest(f"Drive {known.pk} belongs at {path}. Mount it, or remove it first.")
    node = _local_node(node_name or (known.node.name if known else None))
    _ask(node, lambda client: client.drives(node.name))
    try:
        identity = format_drive(path, load(config().nodes.key_file).cluster)
        registration.refuse_removed({path: identity})
        registration.refuse_unknown_data({path: identity})
    except ConfigurationError as error:
        raise InvalidArgument(error.message) from None
    except (DriveRefused, OSError) as error:
        raise InvalidArgument(f"{path} cannot be a drive. {error}") from None
    try:
        _ask(node, lambda client: client.attach(node.name, str(path)))
    except InvalidArgument:
        if not was_formatted:
            (path / IDENTITY).unlink()
        raise
    with transaction.atomic():
        drive = registration.drive_row(node, path, identity.drive, group)
        audit.record(actor, "drive.add", str(drive.pk), path=str(path), group=drive.group)
        enqueue(REBALANCE, detail={"full": True})
    _wait_for_location(path)
    return drive


def _wait_for_location(path: Path) -> None:
    """The runner notices a new drive, and leaves on it what leads back to the store."""
    deadline = time.monotonic() + _LOCATION_WITHIN_S
    is_expected = os.path.exists(config().home / LOCATION)
    while is_expected and not os.path.exists(path / LOCATION) and time.monotonic() < deadline:
        time.sleep(0.1)


def add_directory(node: Node, path: Path, weight: float) -> Drive:
    """Create a drive for a node of this home, which need not be running."""
    home = config().home
    identity = format_drive(path, load(config().nodes.key_file).cluster)
    if os.geteuid() == 0:  # a command in a container whose store has given up root
        owner = path.parent.stat()
        for entry in (path, *path.iterdir()):
            if entry.lstat().st_uid != owner.st_uid:  # a share may refuse every chown
                os.chown(entry, owner.st_uid, owner.st_gid, follow_symlinks=False)
    try:
        _ask(node, lambda client: client.attach(node.name, str(path)))
    except NodeUnreachable:
        (home / "nodes" / node.name).mkdir(parents=True, exist_ok=True)
        added_drives.record(home / "nodes" / node.name, path)
    drive = registration.drive_row(node, path, identity.drive, DEFAULT_GROUP)
    Drive.objects.filter(pk=drive.pk).update(weight=weight)
    return drive


def _registered_at(path: Path) -> Drive | None:
    for drive in Drive.objects.filter(node__host=this_host()).exclude(state=Drive.State.REMOVED):
        if Path(drive.path) == path:
            return drive
        new, old = path.resolve(), Path(drive.path).resolve()
        if new.is_relative_to(old) or old.is_relative_to(new):
            raise InvalidArgument(f"{path} overlaps with drive {drive.pk} at {drive.path}.")
    return None


def _local_node(name: str | None) -> Node:
    nodes = Node.objects.filter(host=this_host())
    drives = Count("drive", filter=~Q(drive__state=Drive.State.REMOVED))
    chosen = nodes.filter(name=name) if name else nodes.filter(state=Node.State.UP)
    node = chosen.alias(drives=drives).order_by("drives", "name").first()
    if node is None:
        which = f"node named {name}" if name else "node"
        raise InvalidArgument(
            f"No {which} runs on this host. Run `objstore drive add PATH` on its host."
        )
    return node


def _ask(node: Node, request: Callable[[HttpNode], Any]) -> None:
    async def send() -> None:
        settings = config().nodes
        secret = load(settings.key_file).secret
        client = HttpNode(node.address, secret=secret, timeout_s=settings.request_timeout_s)
        try:
            await request(client)
        finally:
            await client.close()

    asyncio.run(send())
