"""Opening the configured destination, with or without a database."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, StoreError
from objstore_features.backup import settings
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.destinations.drive_access import (
    DriveFiles,
    LocalDrive,
    NodeClient,
    OpenedDrive,
)
from objstore_features.backup.destinations.drives import DRIVES, ClusterDrives, ReadOnlyDrives
from objstore_features.backup.destinations.storage import StorageDestination
from objstore_features.backup.models import BackupSettings
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.remote import RemoteHost
from storage_nodes.node import keyfile


def uses_drives(saved: BackupSettings | None = None) -> bool:
    """Whether backups go to the drives. Without `saved`, this host's copy of it decides."""
    return settings.effective(saved or settings.read_copy()).destination == DRIVES


def open_destination() -> closing[Destination]:
    """The destination of a running store."""
    saved = settings.saved()
    return closing(ClusterDrives() if uses_drives(saved) else storage_destination(saved))


def find_backups(
    paths: Sequence[Path] = (), nodes: Sequence[str] = (), opened: Sequence[Directory] = ()
) -> closing[Destination]:
    """The destination, found without a database. Pass it to `catalog.read`.

    Backups on drives are looked for in the local `paths`, in drives that are `opened` already, and
    at the `nodes`: URLs of running node daemons or of `objstore rebuild --serve`.
    """
    if not uses_drives():
        destination = storage_destination(settings.read_copy())
        destination.is_writable = False  # only the database knows whether this is the owner
        return closing(destination)
    drives: list[DriveFiles] = [*map(LocalDrive, paths), *map(OpenedDrive, opened)]
    clients = [NodeClient(url.strip()) for url in nodes]
    try:
        for client in clients:
            drives += _drives_at(client)
    except BaseException:
        for client in clients:
            client.close()
        raise
    return closing(ReadOnlyDrives(drives, clients))


def served_drives(url: str) -> list[Directory]:
    """The drives of a host that runs `objstore rebuild --serve`."""
    return RemoteHost(url, keyfile.load(config().nodes.key_file).secret).directories()


def _drives_at(client: NodeClient) -> Sequence[DriveFiles]:
    try:
        return client.drives()
    except StoreError as error:
        try:
            return [OpenedDrive(directory) for directory in served_drives(client.address)]
        except StoreError:
            raise InvalidArgument(
                f"{client.address} is neither a node of this store nor `objstore rebuild --serve`:"
                f" {error.message}"
            ) from None


def storage_destination(saved: BackupSettings) -> StorageDestination:
    """The destination, if it is not the drives. It connects on first use."""
    options = settings.open_options(saved) if settings.uses_saved_destination(saved) else None
    cluster = keyfile.load(config().nodes.key_file).cluster
    return StorageDestination(settings.effective(saved), cluster, options)
