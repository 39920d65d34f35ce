"""A remote tier: whole, checksummed blobs on a Django storage (docs/formats/remote-tier.md)."""

from __future__ import annotations

import asyncio
import json
import logging
import os
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache
from hashlib import sha256
from pathlib import Path
from typing import Any, TypeVar
from uuid import UUID

from django.core.exceptions import ImproperlyConfigured
from django.core.files.base import ContentFile
from django.core.files.storage import FileSystemStorage, InMemoryStorage, Storage
from django.utils.module_loading import import_string

from core import crypto
from core.errors import TierUnavailable
from core.names import new_id
from core.observability import metrics
from tenants.keyring import keyring

log = logging.getLogger(__name__)
T = TypeVar("T")

CHUNK_BYTES = 8 << 20
TIMEOUT_S = 300.0
BACKENDS = {
    "filesystem": "django.core.files.storage.FileSystemStorage",
    "s3": "storages.backends.s3.S3Storage",
    "azure": "storages.backends.azure_storage.AzureStorage",
    "gcs": "storages.backends.gcloud.GoogleCloudStorage",
    "sftp": "storages.backends.sftpstorage.SFTPStorage",
}
_MAGIC = b"OBJSTIR1"
_HEADER_BYTES = 40
_THREADS = 8


def blob_name(copy_id: UUID, index: int) -> str:
    return f"{copy_id.hex[-2:]}/{copy_id.hex}-{index}"


def seal_options(name: str, options: Mapping[str, Any]) -> bytes:
    keyring().prepare()
    return crypto.seal(json.dumps(options).encode(), f"storage-class:{name}")


@lru_cache(maxsize=64)
def connect(name: str, backend: str, sealed_options: bytes) -> RemoteTier:
    options = json.loads(crypto.open_sealed(sealed_options, f"storage-class:{name}"))
    return RemoteTier(name, backend, options)


class RemoteTier:
    """Every failure is `TierUnavailable`. A tier that hangs blocks only its own threads."""

    def __init__(self, name: str, backend: str, options: Mapping[str, Any]) -> None:
        self.name = name
        self._backend = BACKENDS.get(backend, backend)
        self._options = options
        self._marker = f"objstore-tier-{name}"
        self._threads = ThreadPoolExecutor(_THREADS, "tier")
        # Not every backend is thread-safe, so each call borrows an instance.
        self._idle: list[Storage] = []

    async def put(self, name: str, content: bytes) -> None:
        """Store a new blob, and read it back."""
        await self._run(lambda storage: _put(storage, name, content))
        metrics.tier_bytes.add((self.name, "written"), by=len(content))

    async def get(self, name: str) -> bytes:
        content = await self._run(lambda storage: _get(storage, name))
        metrics.tier_bytes.add((self.name, "read"), by=len(content))
        return content

    async def delete(self, name: str) -> None:
        await self._run(lambda storage: storage.delete(name) if storage.exists(name) else None)

    async def check(self) -> None:
        """Fail unless this is the registered location, rather than an empty mount point."""
        await self._run(lambda storage: _get(storage, self._marker))

    async def prepare(self) -> None:
        """Test writing, reading and deleting, and mark the location as this tier's."""
        probe = f"objstore-probe-{new_id().hex}"
        await self.put(probe, b"probe")
        await self.delete(probe)
        if not await self._run(lambda storage: storage.exists(self._marker)):
            await self.put(self._marker, b"")

    async def _run(self, operation: Callable[[Storage], T]) -> T:
        def borrow() -> T:
            try:
                storage = self._idle.pop()
            except IndexError:
                storage = self._open()
            result = operation(storage)
            self._idle.append(storage)
            return result

        try:
            async with asyncio.timeout(TIMEOUT_S):
                return await asyncio.wrap_future(self._threads.submit(borrow))
        except Exception as error:  # backends share no base class of errors
            metrics.tier_errors.add((self.name,))
            message = f"Remote tier {self.name} failed: {type(error).__name__}: {error}"
            log.warning(message)
            raise TierUnavailable(message) from error

    def _open(self) -> Storage:
        kind = import_string(self._backend)
        if not isinstance(kind, type) or not issubclass(kind, Storage) or kind is InMemoryStorage:
            raise ImproperlyConfigured("The backend must be a persistent Django storage class.")
        if issubclass(kind, FileSystemStorage) and not os.path.isabs(
            self._options.get("location", "")
        ):
            raise ImproperlyConfigured("The option `location` must be an absolute path.")
        storage = kind(**self._options)
        if not getattr(storage, "bucket_name", True):
            raise ImproperlyConfigured("The option `bucket_name` is required.")
        return storage


def _header(name: str, content: bytes) -> bytes:
    digest = sha256(name.encode() + b"\0")
    digest.update(content)
    return _MAGIC + digest.digest()


def _put(storage: Storage, name: str, content: bytes) -> None:
    storage.save(name, ContentFile(_header(name, content) + content))
    if isinstance(storage, FileSystemStorage):  # which does not sync
        path = Path(storage.path(name))
        for each in (path, path.parent, path.parent.parent):
            descriptor = os.open(each, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
    if _get(storage, name) != content:
        raise ValueError(f"{name} differs from what was written")


def _get(storage: Storage, name: str) -> bytes:
    with storage.open(name, "rb") as file:
        blob: bytes = file.read(_HEADER_BYTES + CHUNK_BYTES)
    content = blob[_HEADER_BYTES:]
    if blob[:_HEADER_BYTES] != _header(name, content):
        raise ValueError(f"{name} does not match its checksum")
    return content
