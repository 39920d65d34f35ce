"""A file that is open for writing. It becomes an object only if every write succeeded.

sshfs ignores the answer to a close, so whatever can be known earlier fails the open or a write.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from contextlib import suppress
from operator import itemgetter
from typing import Any

from objects.services.files import changes, uploads
from objects.services.files.changes import EXISTS
from objects.services.files.entries import REPLACED, Entry
from objects.services.files.partials import Partial
from objects.services.files.uploads import Opened
from objstore_api.sftp.client import Client
from objstore_api.sftp.download import Download
from objstore_api.sftp.part_writer import Part as Part
from objstore_api.sftp.part_writer import PartWriter
from objstore_api.sftp.paths import Place
from objstore_api.sftp.wire import Attributes, Mode
from objstore_api.sftp.write_guard import WriteGuard
from objstore_core.base.errors import (
    EntityTooLarge,
    InvalidRequest,
    NoSuchKey,
    OperationNotImplemented,
    PreconditionFailed,
    StoreError,
)
from objstore_core.base.io.streams import PIECE

PART_BYTES = 8 << 20
# Writes that wait for an earlier one. Each counts with the overhead of its Python objects.
MAX_EARLY_BYTES, _OVERHEAD_BYTES = 64 << 20, 256
# Holes are stored as zeros, so this limits the work that one small request can cause.
MAX_HOLE_BYTES = 16 << 30
_ONLY_WHOLE = "This file cannot be changed in place or appended to. Upload the whole file."
_OFFSET = itemgetter(0)


class Upload:
    """Puts writes in order, and fills their gaps from the `present` file or with zeros."""

    def __init__(
        self,
        client: Client,
        place: Place,
        mode: Mode,
        present: Entry | None,
        resumed: Partial | None = None,
    ) -> None:
        self.place = place
        # Many clients close a file whose writes have failed.
        self.failure: StoreError | None = None
        self._client, self._mode, self._present = client, mode, present
        self._is_truncated, self._is_changed = Mode.TRUNCATE in mode, False
        # How much of the present file remains where it is not overwritten.
        self._kept_bytes = (present.size or 0) if present and not self._is_truncated else 0
        self._base = Download(client, place, present or Entry())
        self._modified_s: int | None = None
        self._early: list[tuple[int, bytes]] = []
        self._early_bytes = self._hole_bytes = 0
        self._opened = Opened(present is not None)
        self._start(resumed)

    @classmethod
    async def open(cls, client: Client, place: Place, mode: Mode) -> Upload:
        """Without truncation, it continues the present file or the user's unfinished one."""
        if place.is_root or not place.key:
            raise InvalidRequest("A file needs a name inside a bucket.")
        place.require_file_name()
        opened = await _look_up(client, place, mode)
        if not (opened.exists or opened.partial or Mode.CREATE in mode):
            raise NoSuchKey()
        if opened.exists:
            _check_existing(client, place, mode, opened)
        present = (opened.base or Entry(size=0)) if opened.exists else None
        upload = cls(client, place, mode, present, opened.partial)
        upload._opened = opened
        is_edit = Mode.TRUNCATE not in mode and (Mode.APPEND in mode or Mode.CREATE not in mode)
        # A broken connection may still seem open, and must not keep its client from resuming.
        may_resume = opened.partial is not None or uploads.has_temporary_name(place.key)
        try:
            if (is_edit or Mode.EXCLUSIVE in mode) and not may_resume:
                upload._guard.claim()
            await upload._admit(upload._writer.size)
        except BaseException:
            upload._guard.close()
            raise
        upload._guard.expire()
        return upload

    @property
    def entry(self) -> Entry:
        return Entry(size=self._size, modified_s=self._modified_s)

    async def write(self, offset: int, data: memoryview) -> None:
        """Accept the bytes only if the file can be stored with them."""
        self._raise_failure()
        if not data:
            return
        if not self._is_changed:
            await self._check_first_write(offset)
        if Mode.APPEND in self._mode:
            offset = self._size
        stop = offset + len(data)
        self._require_unwritten(offset, stop)
        filled = max(0, stop - max(offset, self._kept_bytes))
        self._grow(max(stop, self._size), filled)
        await self._admit(self._size)
        if offset == self._writer.size:
            await self._writer.append(data)
        else:
            await self._client.reserve(len(data) + _OVERHEAD_BYTES)
            insort(self._early, (offset, bytes(data)), key=_OFFSET)
            self._early_bytes += len(data) + _OVERHEAD_BYTES
        await self._drain(stop - MAX_EARLY_BYTES)

    async def change(self, given: Attributes) -> None:
        """`set`, if the file can be stored with the new size."""
        if given.size is None:
            self.set(given)
            return
        self._raise_failure()
        try:
            if self._is_unresumed and given.size == 0:
                await self._restart()
            elif self._is_unresumed:
                raise self._unfinished()
            self.set(given)
            await self._admit(self._size)
        except StoreError as error:
            self.failure = error
            raise

    def set(self, given: Attributes) -> None:
        """Set the size or the modification time."""
        if given.size is not None:
            ends = (offset + len(data) for offset, data in self._early[-1:])
            written = max((self._writer.size, *ends))
            if given.size < written:
                raise OperationNotImplemented("Written bytes cannot be truncated.")
            if given.size > self._writer.size and self._is_blind:
                raise OperationNotImplemented(_ONLY_WHOLE)
            self._grow(given.size, min(0, given.size - self._kept_bytes))
            self._kept_bytes = min(self._kept_bytes, given.size)
            self._is_truncated |= given.size == self._writer.size and not self._has_copied
        if given.modified_s is not None:
            self._modified_s = given.modified_s

    async def commit(self) -> None:
        """Make the file visible. `close` must follow in any case."""
        self._raise_failure()
        if self._is_unresumed:
            raise self._unfinished()
        if self._present and not (self._is_changed or self._is_truncated):
            if self._modified_s is not None:
                await self._client.call(changes.set_time, self.place, modified_s=self._modified_s)
            return
        await self._drain(self._size)
        await self._fill(self._size)
        conditions = self._conditions()
        try:
            await self._writer.commit(modified_s=self._modified_s, **conditions)
        except PreconditionFailed:
            raise PreconditionFailed(REPLACED if conditions["replaces"] else EXISTS) from None
        if note_id := self._opened.note_id:
            with suppress(StoreError):  # the file is stored, and the note expires
                await self._client.call(uploads.abort_upload, self.place, upload_id=note_id)

    async def close(self, *, is_interrupted: bool = False) -> None:
        """Drop what has not been committed, except the parts of a new file that can be resumed."""
        self._guard.close()
        self._client.release(self._early_bytes)
        self._early, self._early_bytes = [], 0
        is_resumable = is_interrupted and self._present is None and self.failure is None
        await self._writer.close(keeps_parts=is_resumable or self._is_unresumed)
        await self._base.close()

    @property
    def _is_unresumed(self) -> bool:
        """Whether it is an unfinished file to which nothing has been added."""
        return self._resumed is not None and self._writer.size == self._resumed.size

    @property
    def _is_blind(self) -> bool:
        """Whether it overwrites a file whose bytes cannot be read."""
        return self._present is not None and not (self._present.revision or self._is_truncated)

    def _start(self, resumed: Partial | None) -> None:
        self._resumed, self._has_copied = resumed, False
        self._writer = PartWriter(self._client, self.place, PART_BYTES, resumed)
        self._guard = WriteGuard(self._client, self.place, self._writer)
        self._size = max(self._kept_bytes, self._writer.size)

    async def _restart(self) -> None:
        self._guard.close()
        await self._writer.close()
        self._start(None)

    def _raise_failure(self) -> None:
        if failure := self.failure or self._writer.failure:
            raise failure

    def _unfinished(self) -> StoreError:
        return InvalidRequest(
            f"The file has {self._size} bytes so far. Continue there, or upload the whole file."
        )

    def _conditions(self) -> dict[str, Any]:
        """Without truncation, the client means to keep any bytes that it has not seen."""
        return {
            "overwrites": self._is_truncated and Mode.EXCLUSIVE not in self._mode,
            "replaces": self._present.etag if self._present else "",
        }

    async def _admit(self, size_bytes: int) -> None:
        blind = {"overwrites": True} if self._is_blind else {}
        await self._guard.admit(size_bytes, self._conditions() | blind)
        if self._writer.needs_parts(size_bytes):
            await self._writer.begin()

    async def _check_first_write(self, offset: int) -> None:
        """A client that resumes at the wrong place must not get a file with the wrong bytes."""
        appends = Mode.APPEND in self._mode
        may_edit = _may_edit(self.place, self._mode, self._opened)
        if self._resumed and offset == 0 and not appends:
            await self._restart()
        elif offset != self._size and (self._resumed or (appends and offset > self._size)):
            raise self._unfinished()
        elif offset and (self._is_blind or (self._kept_bytes and not may_edit)):
            raise OperationNotImplemented(_ONLY_WHOLE)
        elif self._opened.may_continue and not (offset or appends):
            # scp overwrites a file without truncating it first.
            self._opened = await _look_up(self._client, self.place, Mode.TRUNCATE)

    def _require_unwritten(self, offset: int, stop: int) -> None:
        index = bisect_left(self._early, stop, key=_OFFSET)
        start, data = self._early[index - 1] if index else (self._writer.size, b"")
        if offset < start + len(data):
            raise OperationNotImplemented(
                "Written bytes cannot be changed in place, and writes may be at most"
                f" {MAX_EARLY_BYTES >> 20} MiB out of order."
            )

    def _grow(self, size_bytes: int, data_bytes: int) -> None:
        """Change the size. What `data_bytes` more bytes of data do not account for is a hole."""
        hole_bytes = self._hole_bytes + size_bytes - self._size - data_bytes
        if hole_bytes > MAX_HOLE_BYTES:
            raise EntityTooLarge(f"A file can have {MAX_HOLE_BYTES >> 30} GiB of holes.")
        self._size, self._hole_bytes, self._is_changed = size_bytes, hole_bytes, True

    async def _drain(self, final_below: int) -> None:
        """Pass on the waiting writes that are next, or whose gap can no longer be waited for."""
        while self._early and (
            self._early[0][0] <= max(final_below, self._writer.size)
            or self._early_bytes > MAX_EARLY_BYTES
        ):
            offset, data = self._early.pop(0)
            self._early_bytes -= len(data) + _OVERHEAD_BYTES
            self._client.release(len(data) + _OVERHEAD_BYTES)
            await self._fill(offset)
            await self._writer.append(memoryview(data))
        await self._fill(final_below)

    async def _fill(self, stop: int) -> None:
        while (start := self._writer.size) < stop:
            length = min(stop - start, PIECE)
            if start < self._kept_bytes:
                self._has_copied = True
                pieces = await self._base.read(start, min(length, self._kept_bytes - start))
            else:
                pieces = [memoryview(bytes(length))]
            for piece in pieces:
                await self._writer.append(piece)


async def _look_up(client: Client, place: Place, mode: Mode) -> Opened:
    keeps_bytes = not mode & (Mode.TRUNCATE | Mode.EXCLUSIVE)
    try:
        return await client.call(uploads.open_write, place, keeps_bytes=keeps_bytes)
    except OperationNotImplemented:  # the bucket's cell runs 0.4.0
        return Opened(await client.call(uploads.prepare_write, place) is not None)


def _check_existing(client: Client, place: Place, mode: Mode, opened: Opened) -> None:
    if Mode.EXCLUSIVE in mode:
        raise PreconditionFailed(EXISTS)
    if Mode.TRUNCATE in mode:
        return
    if opened.base is None:
        # scp truncates after its last write, and checks the close. sshfs uses other flags.
        if mode != Mode.WRITE | Mode.CREATE or "OpenSSH" not in client.info.headers["user-agent"]:
            raise OperationNotImplemented(
                f"The file cannot be read, or has tags or its own encryption. {_ONLY_WHOLE}"
            )
    elif opened.base.size and (
        Mode.READ in mode or (Mode.APPEND in mode and not _may_edit(place, mode, opened))
    ):
        raise OperationNotImplemented(_ONLY_WHOLE)


def _may_edit(place: Place, mode: Mode, opened: Opened) -> bool:
    """Clients that resume set CREATE, and take the present file for the start of their own.

    Here a broken upload leaves the older file in place, so continuing that would mix the two.
    """
    return Mode.CREATE not in mode or opened.may_continue or uploads.has_temporary_name(place.key)
