"""A remote tier: whole, checksummed blobs on a Django storage (docs/formats/remote-tier.md)."""

from __future__ import annotations

import io
import json
import logging
from collections.abc import Callable, Mapping
from contextlib import nullcontext, suppress
from functools import lru_cache
from hashlib import sha256
from typing import Any, TypeVar
from uuid import UUID

from django.core.files.base import File
from django.core.files.storage import Storage

from buckets.models import StorageClass
from objects.tiers.backends import owner_file
from objects.tiers.backends.opening import open_storage
from objstore_core.base.errors import TierUnavailable
from objstore_core.base.io import deadline
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.keyring import keyring

log = logging.getLogger(__name__)
T = TypeVar("T")

CHUNK_BYTES = 8 << 20
# For the transfer of a blob. It starts again with every `_PROGRESS_BYTES` that are moved.
TIMEOUT_S = 300.0
# For a whole call that moves no data.
SHORT_TIMEOUT_S = 20.0
_PROGRESS_BYTES = 256 << 10
_MAGIC = b"OBJSTIR1"
_HEADER_BYTES = 40


def blob_name(copy_id: UUID, index: int) -> str:
    return f"{copy_id.hex[-2:]}/{copy_id.hex}-{index}"


def marker_name(tier_name: str) -> str:
    """The file that tells a tier's location from an empty mount point."""
    return f"objstore-tier-{tier_name}"


def seal_options(name: str, options: Mapping[str, Any]) -> bytes:
    keyring().prepare()
    return sealed_column(StorageClass, "options").seal(json.dumps(options).encode(), name)


def open_options(name: str, sealed_options: bytes) -> dict[str, Any]:
    return dict(json.loads(sealed_column(StorageClass, "options").open(sealed_options, name)))


@lru_cache(maxsize=64)
def connect(name: str, backend: str, sealed_options: bytes, host_key: str | None) -> RemoteTier:
    return RemoteTier(name, backend, open_options(name, sealed_options), host_key)


class RemoteTier:
    """Every failure is `TierUnavailable`. A tier that hangs blocks only its own threads.

    `host_key` is the key that was pinned for an SFTP server; None accepts an unknown one.
    """

    def __init__(
        self, name: str, backend: str, options: Mapping[str, Any], host_key: str | None = ""
    ) -> None:
        self.name = name
        self._backend = backend
        self._options = options
        self._host_key = host_key
        self._marker = marker_name(name)
        # Threads that hang in one mount must not count against the location that replaces it.
        self._destination = f"tier {name} {options.get('location', '')}".strip()
        # Not every backend is thread-safe, so each call borrows an instance.
        self._idle: list[Storage] = []

    async def put(self, name: str, content: bytes) -> None:
        """Store a blob, and read it back. It may be repeated after an interruption."""
        await self._run(lambda storage: _put(storage, name, content), TIMEOUT_S)
        metrics.tier_bytes.add((self.name, "written"), by=len(content))

    async def get(self, name: str) -> bytes:
        content = await self._run(lambda storage: _get(storage, name), TIMEOUT_S)
        metrics.tier_bytes.add((self.name, "read"), by=len(content))
        return content

    async def has(self, name: str, size_bytes: int) -> bool:
        """Whether a blob with this much content is there. It is not read."""

        def look(storage: Storage) -> bool:
            if not storage.exists(name):
                return False
            # A backend that compresses or encrypts reports another size.
            is_whole = storage.size(name) == _HEADER_BYTES + size_bytes
            with suppress(ValueError):
                return is_whole or len(_get(storage, name)) == size_bytes
            return False

        return await self._run(look)

    async def inspect(self, name: str, size_bytes: int) -> str:
        """Read a blob and say what is wrong with it, if anything. Raises if the tier is down."""
        problem = ""
        for _ in range(2):
            try:
                content = await self.get(name)
            except TierUnavailable as error:
                if isinstance(error.__cause__, deadline.Expired):
                    raise
                await self.check()
                is_missing = isinstance(error.__cause__, FileNotFoundError)
                problem = f"{name} is missing" if is_missing else f"{name}: {error.__cause__}"
            else:
                return "" if len(content) == size_bytes else f"{name} has the wrong length"
        return problem

    async def set_permissions(self, name: str) -> None:
        """Make a blob private that was written when files were readable by everyone."""
        await self._run(lambda storage: _if_supported(storage, "set_permissions", name))

    async def delete(self, name: str) -> None:
        await self._run(lambda storage: _delete(storage, name))

    async def check(self) -> None:
        """Fail unless this is the registered location, rather than an empty mount point."""
        await self._run(lambda storage: _get(storage, self._marker))

    async def read_owner(self, name: str) -> str:
        """The owner record; empty if the registered location has none."""
        if not (text := await self._run(lambda storage: owner_file.read(storage, name))):
            await self.check()
        return text

    async def write_owner(self, name: str, text: str, *, is_takeover: bool = False) -> None:
        """Create or replace the owner record."""
        await self._run(lambda one: owner_file.write(one, name, text, is_takeover=is_takeover))

    async def offered_host_key(self) -> str:
        """The key of an SFTP server that holds this tier; empty for other backends."""

        def look(storage: Any) -> str:
            if not hasattr(storage, "trusts_first_key"):
                return ""
            _get(storage, self._marker)
            return str(storage.offered_key)

        return await self._run(look)

    async def prepare(self, *, is_immutable: bool = False) -> None:
        """Test writing, reading and deleting, and mark the location as this tier's."""
        probe = f"objstore-probe-{new_id().hex}"
        await self._run(lambda storage: _put(storage, probe, b"probe"))
        try:
            await self.delete(probe)
        except TierUnavailable as error:
            if not is_immutable:
                hint = "A tier that refuses deletes must be declared immutable."
                raise TierUnavailable(f"{error.message}. {hint}") from error
        if not await self.has(self._marker, 0):
            await self._run(lambda storage: _put(storage, self._marker, b""))

    async def _run(self, operation: Callable[[Storage], T], timeout_s: float | None = None) -> T:
        def borrow() -> T:
            try:
                storage = self._idle.pop()
            except IndexError:
                storage = self._open()
            try:
                with getattr(storage, "interruptible", nullcontext)():
                    result = operation(storage)
            except BaseException:
                with suppress(Exception):
                    _if_supported(storage, "close")
                raise
            self._idle.append(storage)
            return result

        # Transfers have their own threads: on a slow link, a short call would expire behind them.
        destination = f"{self._destination} (transfer)" if timeout_s else self._destination
        try:
            return await deadline.acall(destination, borrow, timeout_s=timeout_s or SHORT_TIMEOUT_S)
        except Exception as error:  # backends share no base class of errors
            metrics.tier_errors.add((self.name,))
            message = f"Remote tier {self.name} failed: {type(error).__name__}: {error}"
            log.warning(message)
            raise TierUnavailable(message) from error

    def _open(self) -> Storage:
        storage: Any = open_storage(self._backend, self._options)
        if hasattr(storage, "trusts_first_key"):
            storage.trusts_first_key = self._host_key is None
            storage.host_key = storage.host_key or self._host_key
        opened: Storage = storage
        return opened


class _Upload(io.BytesIO):
    """Reports progress as the backend takes the content."""

    def read(self, size: int | None = -1) -> bytes:
        before = self.tell()
        piece = super().read(size)
        if before // _PROGRESS_BYTES != self.tell() // _PROGRESS_BYTES:
            deadline.progress()
        return piece


def _if_supported(storage: Storage, method: str, *arguments: str) -> None:
    if hasattr(storage, method):
        getattr(storage, method)(*arguments)


def _header(name: str, content: bytes) -> bytes:
    digest = sha256(name.encode() + b"\0")
    digest.update(content)
    return _MAGIC + digest.digest()


def _put(storage: Storage, name: str, content: bytes) -> None:
    # Django would pick another name for a file that exists, and nothing would ever delete it.
    if getattr(storage, "rewrites_in_place", False) or not storage.exists(name):
        storage.save(name, File(_Upload(_header(name, content) + content), name))
    if _get(storage, name) != content:
        raise ValueError(f"{name} differs from what was written")


def _get(storage: Storage, name: str) -> bytes:
    blob = bytearray()
    with storage.open(name, "rb") as file:
        while len(blob) <= _HEADER_BYTES + CHUNK_BYTES and (piece := file.read(_PROGRESS_BYTES)):
            blob += piece
            if len(blob) % _PROGRESS_BYTES < len(piece):
                deadline.progress()
    content = bytes(memoryview(blob)[_HEADER_BYTES:])
    if blob[:_HEADER_BYTES] != _header(name, content):
        raise ValueError(f"{name} does not match its checksum")
    return content


def _delete(storage: Storage, name: str) -> None:
    try:
        storage.delete(name)
    except Exception:
        # Some backends refuse to delete what does not exist. Ours never do.
        if getattr(storage, "rewrites_in_place", False) or storage.exists(name):
            raise
    if storage.exists(name):
        raise OSError(f"{name} is still there after it was deleted")
