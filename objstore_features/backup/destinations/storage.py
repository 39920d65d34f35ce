"""Backups in a directory or on any other Django storage."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import Any, TypeVar
from uuid import UUID

from django.core.files.base import ContentFile
from django.core.files.storage import FileSystemStorage, Storage

from objects.tiers.backends import owner_file
from objects.tiers.backends.opening import open_storage
from objects.tiers.options import describe
from objstore_core.base.config import Backups
from objstore_core.base.errors import BackupDamaged, BackupError
from objstore_core.base.io import deadline, strict_paths
from objstore_core.jobs import instance
from objstore_features.backup import envelope, scratch
from objstore_features.backup.destinations.base import Destination
from storage_nodes.formats.shard_name import BackupName
from storage_nodes.ownership.places import CannotRecord, Place

T = TypeVar("T")

TIMEOUT_S = 300.0
# Tells the destination from the empty mount point that is left when it is not mounted.
_MARKER = "objstore-backups"
_OWNER = "objstore-owner"


class StorageDestination(Destination):
    """Each cluster has a folder of its own, so several can share a location."""

    def __init__(
        self, settings: Backups, cluster: UUID, saved_options: dict[str, Any] | None = None
    ) -> None:
        super().__init__()
        self._folder = str(cluster)
        self._storage: Storage | None = None
        self._is_present = False
        self.marker = self._path(_MARKER)
        if saved_options is not None:
            self.backend, self.options = settings.destination, saved_options
            self.description = _describe_saved(self.backend, saved_options)
        elif settings.destination.startswith("/"):
            self.backend, self.options = "filesystem", {"location": settings.destination}
            self.description = settings.destination
        else:
            self.backend, self.options = settings.destination, _read_options(settings)
            keys = ("host", "bucket_name", "azure_container", "root_path", "location")
            place = [str(self.options[key]) for key in keys if self.options.get(key)]
            self.description = " ".join([self.backend, *place])
        self.place = _BackupPlace(self)

    def require_owner(self) -> bool:
        return self.place.require_owner()

    def read_owner(self) -> str:
        """The owner record; empty if the destination has none."""
        self._require_present()
        return self._call(lambda storage: owner_file.read(storage, self._path(_OWNER)))

    def write_owner(self, text: str, *, is_takeover: bool = False) -> None:
        """Create or replace the owner record. Raises `CannotRecord` on write-once storage."""
        name = self._path(_OWNER)
        try:
            self._call(lambda one: owner_file.write(one, name, text, is_takeover=is_takeover))
        except BackupError as error:
            if not owner_file.is_forbidden(error.__cause__):
                raise
            self.read_owner()  # raises if the destination is down
            raise CannotRecord(error.message) from error

    def prepare(self) -> None:
        def mark(storage: Storage) -> None:
            if isinstance(storage, FileSystemStorage) and not strict_paths.is_dir(
                Path(storage.location)
            ):
                raise BackupError(f"The backup directory {storage.location} does not exist.")
            if not storage.exists(self.marker):
                storage.save(self.marker, ContentFile(b"objstore database backups\n"))

        instance.refuse_in_copy()
        self._call(mark)

    def names(self) -> Collection[str]:
        self._require_present()
        listed = self._call(lambda storage: storage.listdir(self._folder)[1])
        return set(filter(BackupName.is_valid, listed))

    def put(self, name: str, file: bytes) -> None:
        def save(storage: Storage) -> None:
            if isinstance(storage, FileSystemStorage):
                scratch.make_room.set(None)  # it needs the database, which this thread lacks
                scratch.require_space(Path(storage.location), len(file), "a backup file")
            # Django would choose another name for a file that exists.
            if storage.exists(self._path(name)):
                storage.delete(self._path(name))
            try:
                storage.save(self._path(name), ContentFile(file))
                if self._read(storage, name) != file:
                    raise OSError(f"{name} differs from what was written")
            except Exception:
                with suppress(Exception):
                    storage.delete(self._path(name))
                raise

        self._is_present = False
        self._require_present()
        self._require_settled()
        self._call(save)

    def get(self, name: str) -> bytes:
        self._require_present()
        return self._call(lambda storage: self._read(storage, name))

    def delete(self, name: str) -> None:
        self._require_settled()
        self._call(lambda storage: storage.delete(self._path(name)))

    def close(self) -> None:
        storage, self._storage = self._storage, None
        with suppress(Exception):
            getattr(storage, "close", lambda: None)()

    def _read(self, storage: Storage, name: str) -> bytes:
        content = bytearray()
        try:
            with storage.open(self._path(name), "rb") as file:
                while len(content) <= envelope.MAX_FILE_BYTES and (piece := file.read(1 << 20)):
                    content += piece
        except FileNotFoundError:
            raise BackupDamaged(f"The backup file {name} is missing.") from None
        return bytes(content)

    def _require_settled(self) -> None:
        if not self.require_owner():
            raise BackupError(f"Another instance may still use {self.description}. Try again.")

    def _require_present(self) -> None:
        if not self._is_present and not self._call(lambda one: one.exists(self.marker)):
            raise BackupError(
                f"{self.description} has no folder {self._folder} with this store's backups. Is it"
                " mounted? To start afresh there, run `objstore backup create`."
            )
        self._is_present = True

    def _path(self, name: str) -> str:
        return f"{self._folder}/{name}"

    def _call(self, operation: Callable[[Storage], T]) -> T:
        def run() -> T:
            if self._storage is None:
                self._storage = open_storage(self.backend, self.options)
            with getattr(self._storage, "interruptible", nullcontext)():
                return operation(self._storage)

        try:
            return deadline.call(f"backups at {self.description}", run, timeout_s=TIMEOUT_S)
        except BackupError:
            raise
        except Exception as error:  # backends share no base class of errors
            self.close()
            raise BackupError(
                f"The backup destination {self.description} failed: {type(error).__name__}: {error}"
            ) from error


class _BackupPlace(Place):
    def __init__(self, destination: StorageDestination) -> None:
        super().__init__(f"the backup destination {destination.description}")
        self._destination = destination

    def read(self) -> str:
        return self._destination.read_owner()

    def write(self, text: str, *, is_takeover: bool = False) -> None:
        self._destination.write_owner(text, is_takeover=is_takeover)


def _describe_saved(backend: str, options: dict[str, Any]) -> str:
    """It names the server too: a new description is what starts a new chain of backups."""
    shown = describe(backend, options)["public_options"]
    server = ("endpoint_url", "account_name", "params.username", "host", "params.port")
    keys = (*server, "bucket_name", "azure_container", "root_path", "location")
    place = [str(shown[key]) for key in keys if shown.get(key)]
    return " ".join(place if backend == "filesystem" else [backend, *place])


def _read_options(settings: Backups) -> dict[str, Any]:
    if settings.options_file is None:
        return {}
    try:
        options = json.loads(settings.options_file.read_bytes())
    except (OSError, ValueError) as error:
        raise BackupError(f"{settings.options_file} cannot be read: {error}.") from None
    if not isinstance(options, dict):
        raise BackupError(f"{settings.options_file} must contain a JSON object.")
    return options
