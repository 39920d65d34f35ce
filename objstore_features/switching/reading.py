"""Streams a version from MinIO's files, in the form in which this store would keep it."""

from __future__ import annotations

import hmac
import logging
import weakref
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, closing, suppress
from typing import TypeVar

from objects.encryption import data_keys
from objects.metadata.found import VersionView
from objects.store import Store
from objects.values.chunks import CHUNK_BYTES, PIECE_BYTES, SALT_BYTES, Encryptor
from objstore_core.base import clock
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import DataLost, TierUnavailable
from objstore_core.base.io import deadline, progress
from objstore_core.base.observability import metrics
from objstore_features.minio_volume.errors import Reason, Unreadable, VolumeRefused
from objstore_features.minio_volume.versions import Version
from objstore_features.minio_volume.volume import Volume
from objstore_features.switching import versions
from objstore_features.switching.opening import opened

log = logging.getLogger(__name__)
T = TypeVar("T")

# In metrics. The names of other tiers are in upper case.
TIER = "minio"
TIMEOUT_S = 20.0
NOT_DAMAGE = (Reason.SSE_C, Reason.TIERED)
RECORD_DAMAGE = """
UPDATE minio_volume SET damaged = damaged || to_jsonb(path) FROM (VALUES (%s::text)) AS one (path)
 WHERE NOT damaged ? path AND jsonb_array_length(damaged) < 100 RETURNING id
"""
_REOPEN_AFTER_S = 60.0
_PIECE_BYTES = 1 << 20
# With each, whether the store's own drive on that disk is down.
_PATHS = """
SELECT root, EXISTS (SELECT FROM drive WHERE starts_with(path, root || '/')
                     HAVING bool_and(state <> 'active'))
  FROM minio_volume, jsonb_array_elements_text(paths) root
"""


class _Handle:
    """An open volume, which is closed when its last stream has ended."""

    def __init__(self, paths: Sequence[str]) -> None:
        cleanup = ExitStack()
        self.volume = cleanup.enter_context(opened(paths))
        self.name, self.expires = _name_of(paths), clock.monotonic() + _REOPEN_AFTER_S
        weakref.finalize(self, cleanup.close)


class _Shared:
    """Once a read has hung, the disks that the store finds down are left out."""

    def __init__(self) -> None:
        self._handle: _Handle | None = None
        self._has_hung = False

    async def handle(self, store: Store) -> _Handle:
        if self._handle is None or self._handle.expires < clock.monotonic():
            rows = await store.lanes.fetch(MISC, _PATHS)
            paths = [path for path, is_down in rows if not (is_down and self._has_hung)]
            self._handle = await self.call(_name_of(paths), lambda: _Handle(paths))
        return self._handle

    async def call(self, name: str, work: Callable[[], T]) -> T:
        try:
            return await deadline.acall(name, work, timeout_s=TIMEOUT_S)
        except (Unreadable, VolumeRefused, OSError) as error:
            metrics.tier_errors.add((TIER,))
            log.warning("MinIO's volume could not be read", extra={"why": str(error)})
            if isinstance(error, Unreadable) and error.reason is not Reason.DRIVE_ERROR:
                raise DataLost(f"The object cannot be read from MinIO's files. {error}") from error
            self._handle = None
            self._has_hung |= isinstance(error, deadline.Expired)
            raise TierUnavailable("MinIO's volume cannot be read.") from error


_shared = _Shared()


class SourceStream:
    """The stored bytes from `start` to `stop`. Raises `DataLost` or `TierUnavailable`."""

    def __init__(self, store: Store, version: VersionView, start: int, stop: int) -> None:
        self._store, self._version, self._at, self._stop = store, version, start, stop
        self._open: tuple[_Handle, Generator[bytes]] | None = None
        self._pieces: list[bytes] = []

    async def next(self) -> bytes:
        if not self._pieces and self._at < self._stop:
            if self._open is None:
                envelope = self._version.encryption
                secret = (await data_keys.unwrap(self._store, envelope)).secret if envelope else b""
                handle = await _shared.handle(self._store)
                self._open = handle, self._chunks(handle.volume, secret)
            try:
                self._pieces = await _shared.call(self._open[0].name, self._read)
            except DataLost as error:
                if getattr(error.__cause__, "reason", None) not in NOT_DAMAGE:
                    source = self._version.tiering.source
                    await self._store.lanes.fetch(MISC, RECORD_DAMAGE, (source,), writes=True)
                raise
            progress.advance()
            metrics.tier_bytes.add((TIER, "read"), by=sum(map(len, self._pieces)))
        return self._pieces.pop(0) if self._pieces else b""

    async def close(self) -> None:
        if self._open is not None:
            with suppress(ValueError):  # a read that hangs still has it
                self._open[1].close()

    def _read(self) -> list[bytes]:
        assert self._open is not None
        pieces, until = [], min(self._stop, self._at + _PIECE_BYTES)
        for chunk in filter(None, self._open[1]):
            pieces.append(chunk[: self._stop - self._at])
            self._at += len(pieces[-1])
            if self._at >= until:
                return pieces if len(pieces) <= 2 else [b"".join(pieces)]
        raise Unreadable(Reason.DAMAGED, "It ends too early.")

    def _chunks(self, volume: Volume, secret: bytes) -> Generator[bytes]:
        theirs, size = _find(volume, self._version), self._version.size
        if not secret:
            yield from theirs.read(self._at, self._stop)
            return
        first, skip = divmod(self._at, CHUNK_BYTES)
        part = range(first * PIECE_BYTES, min(size, -(-self._stop // CHUNK_BYTES) * PIECE_BYTES))
        # Every read must give the same ciphertext. That is safe, since the plaintext is the same.
        salt = hmac.digest(secret, b"objstore volume salt 1", "sha256")[:SALT_BYTES]
        encryptor = Encryptor(secret, 0, size, salt=salt, part=part)
        with closing(theirs.read(part.start, part.stop)) as plaintext:
            for chunk in filter(None, map(encryptor.feed, plaintext)):
                yield chunk[skip:]
                skip = 0


def _find(volume: Volume, ours: VersionView) -> Version:
    bucket, _, name = str(ours.tiering.source).partition("/")
    key = volume.key(bucket, name, check_shards=False)
    for one in key.versions:
        if versions.label_of(one) == ours.tiering.source_version:
            if one.problem:
                raise one.problem
            if (one.size_bytes, bool(one.encryption)) == (ours.size, bool(ours.encryption)):
                return one
    raise key.problem or Unreadable(Reason.DAMAGED, "Its version is no longer there.")


def _name_of(paths: Sequence[str]) -> str:
    """Threads that hang in one disk must not count against the volume without it."""
    return f"MinIO's volume of {len(paths)} drives"
