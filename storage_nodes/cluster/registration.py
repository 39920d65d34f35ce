"""Making a node and its drives known, and formatting new drives.

Here: `register_node`, run on the node's own host, idempotent, before its daemon starts.
Not here: serving (the daemon never formats), observing (`health`).

Promise: a path whose drive the database knows is not formatted here: without an identity, the
drive is missing. A directory that holds anything but a drive of this cluster is refused, and so are
drives with data when the database knows none of the node's: served, it would be taken for garbage.
"""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit
from uuid import UUID

from django.db import transaction
from django.db.models import Q

from objstore_core.base import clock, names
from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.version import FEATURES, JOURNAL_VERSION
from storage_nodes.formats.shard_name import JOURNAL, SHARDS
from storage_nodes.models import Drive, Node, Zone
from storage_nodes.node.disk import CWD, Disk, OwnedFd
from storage_nodes.node.host import this_host
from storage_nodes.node.identity import DriveRefused, Identity, format_drive, read_identity
from storage_nodes.node.keyfile import NodeKey, load_or_create
from storage_nodes.policy import DEFAULT_GROUP, group_name
from storage_nodes.volumes import volume


@dataclass(frozen=True, kw_only=True)
class Registered:
    """What was found or made. `missing` are known drives whose identity is not at their path."""

    node: UUID
    drives: dict[str, int]
    missing: list[str]


def register_node(
    *,
    zone: str,
    name: str,
    address: str,
    socket: Path | None,
    drives: Sequence[Path],
    must_exist: bool = False,
    group: str = DEFAULT_GROUP,
) -> Registered:
    """Make node, zone and drives known; format new empty directories. Where these `must_exist`,
    a missing one is a disk that is not mounted, and is not made; a removed one is refused.
    New drives join `group`; known ones keep theirs.

    ConfigurationError, and nothing changed, for what cannot be a node or a drive.
    """
    if not zone or not name:
        raise ConfigurationError("A node and its zone need a name.")
    _check_address(address)
    group = group_name(group)
    paths = [path.absolute() for path in drives]
    known = set(
        Drive.objects.filter(node__name=name, path__in=map(str, paths))
        .exclude(state=Drive.State.REMOVED)
        .values_list("path", flat=True)
    )
    for path in paths:
        if must_exist and str(path) not in known and not strict_paths.is_dir(path):
            raise ConfigurationError(
                f"{path} is not a directory. Mount the disk there, or create it."
            )
    cluster = cluster_key().cluster
    identities = {
        path: _identity(path, cluster, may_format=str(path) not in known) for path in paths
    }
    refuse_unknown_data(identities)
    if must_exist:
        refuse_removed(identities)
    with transaction.atomic():
        node = _node_row(zone, name, address, socket)
        rows = {
            str(path): drive_row(node, path, identity.drive, group).id
            for path, identity in identities.items()
            if identity is not None
        }
    missing = [str(path) for path, identity in identities.items() if identity is None]
    return Registered(node=node.id, drives=rows, missing=missing)


def cluster_key() -> NodeKey:
    """This host's node key. It is created only for a new cluster, and must be the other nodes'."""
    file = config().nodes.key_file
    remedy = (
        "Use `objstore cluster join TOKEN DRIVE`, or copy the keys directory from another host."
    )
    if not strict_paths.exists(file) and Node.objects.exists():
        raise ConfigurationError(f"This cluster has nodes, but {file} is missing. {remedy}")
    key = load_or_create(file)
    known = set(Node.objects.exclude(key_fingerprint="").values_list("key_fingerprint", flat=True))
    # A restored database may know an earlier generation.
    if known and known.isdisjoint(key.fingerprints):
        raise ConfigurationError(f"{file} is not this cluster's node key. {remedy}")
    return key


def zone_of(name: str) -> str | None:
    """The zone a node has been put into; None where the node is not known."""
    return Node.objects.filter(name=name).values_list("zone__name", flat=True).first()


def is_elsewhere(name: str, drives: Sequence[Path]) -> bool:
    """Whether the node is known with drives, and none of these directories is one of them."""
    known = Drive.objects.filter(node__name=name).exclude(state=Drive.State.REMOVED)
    if not known.exists():
        return False
    cluster = cluster_key().cluster
    found = [_identity(path.absolute(), cluster, may_format=False) for path in drives]
    places = Q(path__in=[str(path.absolute()) for path in drives])
    return not known.filter(places | Q(uuid__in=[one.drive for one in found if one])).exists()


def _check_address(address: str) -> None:
    """Others reach the node there: a mistake would take its drives away from them."""
    try:
        parts = urlsplit(address)
        is_address = parts.scheme in ("http", "https") and parts.hostname and parts.port
    except ValueError:
        is_address = False
    if not is_address or address.rstrip("/") != f"{parts.scheme}://{parts.netloc}":
        raise ConfigurationError(
            f"{address!r} is not a valid node address; expected http://HOST:PORT."
        )


def _identity(path: Path, cluster: UUID, *, may_format: bool) -> Identity | None:
    """The identity at `path`; None where a known drive is missing."""
    try:
        if may_format:
            return format_drive(path, cluster)
        root = OwnedFd(Disk().open_folder(str(path), root=CWD))
        return read_identity(root.fd, cluster)
    except FileNotFoundError:
        return None
    except DriveRefused as refusal:
        if not may_format:
            return None
        raise ConfigurationError(f"{path} cannot be a drive. {refusal}") from None
    except OSError as error:
        if not may_format:
            return None
        raise ConfigurationError(f"{path} cannot be a drive: {error.strerror}.") from None


def refuse_unknown_data(identities: Mapping[Path, Identity | None]) -> None:
    """A lost database was replaced by an empty one, most likely. One that knows other drives of the
    node is merely younger than the drive, as after a rebuild.
    """
    found = {identity.drive: path for path, identity in identities.items() if identity is not None}
    if Drive.objects.filter(uuid__in=list(found)).exists():
        return
    for path in found.values():
        if any(strict_paths.glob(path / JOURNAL, "*")) or any(
            strict_paths.glob(path / SHARDS, "??/??/*")
        ):
            raise ConfigurationError(
                f"{path} contains data unknown to this database. If the database was lost,"
                " restore it with `objstore rebuild`. To discard the data, empty the"
                " directory."
            )


def refuse_removed(identities: Mapping[Path, Identity | None]) -> None:
    """It would stay idle: its shards have been put back elsewhere."""
    found = {identity.drive: path for path, identity in identities.items() if identity is not None}
    removed = Drive.objects.filter(uuid__in=list(found), state=Drive.State.REMOVED).first()
    if removed is not None:
        raise ConfigurationError(
            f"{found[removed.uuid]}: drive {removed.pk} was removed. Empty the directory to use it"
            " again."
        )


def _node_row(zone: str, name: str, address: str, socket: Path | None) -> Node:
    place, _ = Zone.objects.get_or_create(name=zone)
    said = {
        "zone": place,
        "address": address,
        "socket": str(socket) if socket else None,
        "host": this_host(),
        "journal_version": JOURNAL_VERSION,
        "features": sorted(FEATURES),
        "key_fingerprint": cluster_key().fingerprint,
        # A node is used from its registration on; health corrects this within seconds.
        "state": Node.State.UP,
        "restarting_until": None,
    }
    if Node.objects.filter(name=name, restarting_until__isnull=False).exists():
        del said["state"]  # it stays down until it answers
    node, _ = Node.objects.update_or_create(
        name=name, defaults=said, create_defaults={"id": names.new_id(), **said}
    )
    return node


def drive_row(node: Node, path: Path, uuid: UUID, group: str) -> Drive:
    """The row of a drive that is in place; a removed one is not brought back."""
    found, described = os.statvfs(path), volume.describe(path)
    said = {
        "node": node,
        "path": str(path),
        "device": described.device,
        "disks": list(described.disks),
        "size_bytes": found.f_blocks * found.f_frsize,
        "free_bytes": _free(found),
        "last_seen": clock.now(),
    }
    row, _ = Drive.objects.update_or_create(
        uuid=uuid, defaults=said, create_defaults={**said, "group": group}
    )
    return row


def _free(found: os.statvfs_result) -> int:
    reserve = config().nodes.reserve(found.f_blocks * found.f_frsize)
    return max(0, found.f_bavail * found.f_frsize - reserve)
