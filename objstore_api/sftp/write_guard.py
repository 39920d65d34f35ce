"""Checks that a file can be stored before its writes are acknowledged."""

from __future__ import annotations

from contextlib import suppress
from time import monotonic
from typing import Any
from weakref import WeakSet

from objects.services.files import uploads
from objstore_api.sftp.client import Client
from objstore_api.sftp.part_writer import PartWriter
from objstore_api.sftp.paths import Place
from objstore_core.base.errors import (
    EntityTooLarge,
    OperationAborted,
    OperationNotImplemented,
    QuotaExceeded,
)

CONFIRM_EVERY_S = 1.0
# How far a file may grow between two checks. Closer to a quota, every write is checked.
_SPARE_BYTES = 8 << 20
# This process's open files. The database does not count their buffered bytes against quotas.
_open: WeakSet[WriteGuard] = WeakSet()


class WriteGuard:
    """The checks of one open file."""

    def __init__(self, client: Client, place: Place, writer: PartWriter) -> None:
        self._client, self._place, self._writer = client, place, writer
        self._size, self._allowed_bytes, self._confirmed_at = 0, -1, 0.0
        self._has_claim = False
        _open.add(self)

    def claim(self) -> None:
        """Of two files that create or edit the same object, only the first to close is stored."""
        if any(guard._has_claim and guard._place[:2] == self._place[:2] for guard in _open):
            raise OperationAborted("Another client has this file open for writing.")
        self._has_claim = True

    async def admit(self, size_bytes: int, conditions: dict[str, Any]) -> None:
        """Raise unless a file of this size could be committed under these conditions."""
        if size_bytes > self._writer.max_bytes:
            raise EntityTooLarge("The file is too large for SFTP. Upload it through S3.")
        self._size = size_bytes
        if size_bytes <= self._allowed_bytes and monotonic() - self._confirmed_at < CONFIRM_EVERY_S:
            return
        try:
            await self._confirm(conditions)
        except QuotaExceeded:
            # A part that was committed during the check has been counted twice.
            for guard in self._in_bucket():
                await guard._writer.settle()
            await self._confirm(conditions)

    def expire(self) -> None:
        """Check the next write, whenever it comes."""
        self._allowed_bytes = -1

    def close(self) -> None:
        """Stop counting this file."""
        _open.discard(self)

    def _in_bucket(self) -> list[WriteGuard]:
        """Another file of the same name is usually that of a connection which has broken."""
        bucket, key, *_ = self._place
        return [self, *(g for g in _open if g._place.bucket == bucket and g._place.key != key)]

    async def _confirm(self, conditions: dict[str, Any]) -> None:
        guards, has_spare = self._in_bucket(), True
        with suppress(OperationNotImplemented):  # the bucket's cell runs 0.4.0
            has_spare = await self._client.call(
                uploads.confirm_write,
                self._place,
                unstored_bytes=sum(max(0, g._size - g._writer.stored_bytes) for g in guards),
                spare_bytes=_SPARE_BYTES * len(guards),
                in_parts=self._writer.needs_parts(self._size),
                **conditions,
            )
        self._allowed_bytes, self._confirmed_at = self._size + _SPARE_BYTES, monotonic()
        if not has_spare:
            for guard in guards:
                guard.expire()
