"""Which drive an operator means by a number, a UUID or a path."""

from __future__ import annotations

import os
from pathlib import Path
from uuid import UUID

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.io import strict_paths
from storage_nodes.models import Drive
from storage_nodes.node.disk import OwnedFd
from storage_nodes.node.identity import DriveRefused, read_identity
from storage_nodes.node.keyfile import load


def find(text: str) -> Drive | None:
    """The drive, or None if there is none of that name.

    Hosts often mount their disks at the same paths, so a path names only a drive of this host.
    `InvalidArgument` if only other hosts have it, or if it could be any of several drives.
    """
    drives, text = Drive.objects.select_related("node__zone"), text.strip()
    if text.isdecimal() and len(text) < 10:
        return drives.filter(pk=int(text)).first()
    try:
        return drives.filter(uuid=UUID(text)).first()
    except ValueError:
        return _at(Path(os.path.abspath(os.path.expanduser(text)))) if text else None


def _at(path: Path) -> Drive | None:
    drives = Drive.objects.select_related("node__zone").exclude(state=Drive.State.REMOVED)
    registered = list(drives.filter(path=str(path)).order_by("pk"))
    # A node's home has a directory of its name. This needs no access to a disk that has failed.
    own = [
        one for one in registered if strict_paths.is_dir(config().home / "nodes" / one.node.name)
    ]
    if len(own) == 1:
        return own[0]
    if (identity := identity_at(path)) and (mounted := drives.filter(uuid=identity).first()):
        return mounted
    if not registered:
        return None
    choices = ", ".join(f"drive {one.pk} on {one.node.name}" for one in registered)
    raise InvalidArgument(
        f"The path {path} is ambiguous: it does not name exactly one drive of this host."
        f" Use a number instead ({choices})."
    )


def identity_at(path: Path) -> UUID | None:
    """Which of this store's drives the directory is, if any."""
    try:
        root = OwnedFd(os.open(path, os.O_RDONLY | os.O_DIRECTORY))
        return read_identity(root.fd, load(config().nodes.key_file).cluster).drive
    except OSError, DriveRefused:
        return None
