"""One presence of a drive: every name on it, its space, the order of fsyncs that keeps promises.

Here: create, write, sync, publish, open, trash. Not here: who may ask (the doors), whether the
drive is still there each second (`slot`), files without a name yet (`drafts`), what a shard
contains. Blocking and thread-safe.

Promises: what `publish` and `trash` did survives a power cut once they returned; after any write or
fsync error the drive is fenced before the caller hears of it. Specified in node-protocol.md §1.
"""

import errno
import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Literal, TypeAlias

from objstore_core.base import clock, failpoints
from objstore_core.base.errors import (
    DriveFenced,
    DriveFull,
    DriveGone,
    NodeUnreachable,
    OperationAborted,
    OperationNotImplemented,
    RemovalHeld,
    ShardCorrupt,
    ShardExists,
    ShardMissing,
    StoreError,
)
from objstore_core.base.settings.sections import drive_reserve
from storage_nodes import space_policy
from storage_nodes.formats.shard_name import BackupName, FileName, JournalName, ShardName
from storage_nodes.node import listing, prefetch, write_test
from storage_nodes.node.disk import OUT_OF_SPACE, SHORT_OF_SOMETHING, Disk, OwnedFd, SyncFailed
from storage_nodes.node.drafts import Drafts, OpenFile
from storage_nodes.node.drive_ballast import DriveBallast
from storage_nodes.node.fence import Fence
from storage_nodes.node.folders import Folders
from storage_nodes.node.history_mark import HistoryMark, Mark
from storage_nodes.node.identity import Identity
from storage_nodes.node.naming import Naming, SourceUnreadable
from storage_nodes.node.page import GONE, Page
from storage_nodes.node.promised_space import PromisedSpace
from storage_nodes.node.quarantine import QUARANTINE, Quarantine
from storage_nodes.node.stalls import Stalls
from storage_nodes.node.trash import Trash
from storage_nodes.stores.base import Buffer, Purpose, ShardStat, Space
from storage_nodes.volumes.volume import Volume

_IfTaken: TypeAlias = Literal["refuse", "keep", "replace"]

_ROOM_TO_MOVE = 100 << 20
_REPEAT_WRITE_TEST_S = 10.0
# Work on the trash may take long on a healthy drive.
_TIMED = ("create", "write", "sync", "publish", "mark")

_before_fsync = failpoints.declare(
    "node.write.before_fsync", point="C2", doc="bytes written, not yet synced"
)
_before_link = failpoints.declare(
    "node.publish.before_link", point="C3", doc="file durable, name not yet linked"
)
_before_folder_sync = failpoints.declare(
    "node.publish.before_folder_sync", point="C3", doc="name linked, folder not yet durable"
)
_before_reply = failpoints.declare(
    "node.publish.before_reply", point="C3", doc="shard published, answer not yet sent"
)


@dataclass(frozen=True, kw_only=True)
class DriveLimits:
    """How much of a file system is not for shards."""

    reserve_fraction: float
    reserve_bytes: int | None
    trash_s: float
    trash_fraction: float

    def reserve(
        self, size_bytes: int, name: FileName | None = None, purpose: Purpose = "shard"
    ) -> int:
        """What stays free of a file system of that size.

        What frees space may take from it: the journal's changes and a snapshot that they wait for
        all of it, other snapshots half, and compaction a quarter, or up to three if it is small.
        """
        kept = drive_reserve(size_bytes, self.reserve_fraction, self.reserve_bytes)
        if isinstance(name, JournalName):
            return 0 if _may_take_all(name, purpose) else kept // 2
        if purpose == "moved":
            return min(kept * 3 // 4, max(kept // 4, kept - _ROOM_TO_MOVE))
        return kept


def _may_take_all(name: FileName, purpose: Purpose) -> bool:
    return isinstance(name, JournalName) and (name.kind == "jrn" or purpose == "moved")


class Drive:
    """A drive that is present and ours. `verify` raises DriveGone when it no longer is."""

    def __init__(
        self,
        identity: Identity,
        root: OwnedFd,
        *,
        disk: Disk,
        page: Page,
        fence: Fence,
        limits: DriveLimits,
        verify: Callable[[], None],
        volume: Volume | None = None,
        has_ballast: bool = False,
    ) -> None:
        self.identity = identity
        self.disk = disk
        self.fence = fence
        self._root = root
        self._page = page
        self._limits = limits
        self._verify = verify
        self._folders = Folders(disk, root)
        naming = Naming(disk, root, trusts_directory_sync=not volume or volume.syncs_directories)
        self._drafts = Drafts(disk, root, self._folders, naming)
        if not fence.is_up:
            self._drafts.sweep()
        self.trash_bin = Trash(disk, root, self._folders, naming)
        self._quarantine = Quarantine(root, self._folders, naming)
        self.history = HistoryMark(disk, root)
        self.device = volume.device if volume else os.fstat(root.fd).st_dev
        self.disks = volume.disks if volume else ()
        self.stalls = Stalls(self.disks)
        self.overwrites_in_place = volume is not None and volume.overwrites_in_place
        self._takes_read_advice = not volume or volume.takes_read_advice
        self._promised = PromisedSpace()
        self._ballast = DriveBallast(root) if has_ballast else None
        self._write_test_at: float | None = 0.0

    # -- writing ------------------------------------------------------------------------------

    def create(
        self, name: FileName, purpose: Purpose, size_bytes: int | None, header: Buffer
    ) -> OpenFile:
        """A new file with its header; a 'pack' is published, durably, before this returns."""
        with self._guard("create"), self._folders.pinned(name.folder):
            if self._ballast and _may_take_all(name, purpose):
                self._ballast.release_if_needed()
            self._make_room(max(size_bytes or 0, len(header), 1), name, purpose)
            file = self._drafts.new(name, self._page.presence)
            file.purpose = purpose
            try:
                if size_bytes:
                    self.disk.allocate(file.fd.fd, size_bytes, as_length=purpose == "pack")
                    self._promised.add(file.fd, size_bytes)
                    self._make_room(0, name, purpose)  # others may have allocated at the same time
                if header:
                    self.disk.write(file.fd.fd, 0, [header])
                if purpose == "pack":
                    self._publish(file, if_taken="refuse")
            except BaseException:
                self.discard(file)
                raise
            return file

    def write(self, file: OpenFile, offset: int, buffers: Sequence[Buffer], *, sync: bool) -> None:
        """Bytes at their place; with `sync` durable. For clients without a descriptor."""
        with self._guard("write"):
            self._check_current(file)
            self._make_room(1, file.name, file.purpose)
            self.disk.write(file.fd.fd, offset, buffers)
            if sync:
                self._sync(file)
                self.stalls.flushed()

    def sync(self, file: OpenFile) -> None:
        """What was written is durable, and still named if it was."""
        with self._guard("sync"):
            self._check_current(file)
            self._sync(file)

    def publish(self, file: OpenFile, *, replace: bool = False) -> None:
        """File durable, then its name, then the folder. Idempotent. Who has the name already keeps
        it, or with `replace` goes to trash; at every moment one of the two has it.
        """
        with file.publishing, self._guard("publish"), self._folders.pinned(file.name.folder):
            self._check_current(file)
            if not file.published:
                self._publish(file, if_taken="replace" if replace else "keep")

    def discard(self, file: OpenFile, size_bytes: int | None = None) -> None:
        """Forget an unpublished file; of a published one, give back the room it did not need, when
        its writer has told its size.
        """
        if file.published and size_bytes is not None:
            with suppress(OSError, StoreError):
                self.check_writable()
                self._check_current(file)
                self.disk.trim(file.fd.fd, size_bytes)
        self._promised.discard(file.fd)
        self._drafts.discard(file)
        if self._ballast and _may_take_all(file.name, file.purpose) and not self.fence.is_up:
            self._ballast.refill(may_be_in_use=False)

    def descriptor(self, file: OpenFile) -> int:
        """A read-write descriptor for another process, opened anew."""
        return self.disk.reopen(file.fd.fd, os.O_RDWR)

    # -- reading ------------------------------------------------------------------------------

    def open(self, name: FileName, *, trashed: bool = False) -> tuple[int, int]:
        """A read-only descriptor, the caller's to close, and the size; with `trashed` also of what
        lies in the trash.
        """
        try:
            try:
                fd = self.disk.open(name.path, os.O_RDONLY, root=self._root.fd)
            except FileNotFoundError:
                # Only now: it may be on its way there.
                left = self.trash_bin.find(name) if trashed else None
                if left is None:
                    raise
                fd = self.disk.open(left, os.O_RDONLY, root=self._root.fd)
        except OSError as error:
            raise self._reading_failed(name, error) from error
        return fd, os.fstat(fd).st_size

    def read(self, name: FileName, offset: int, length: int, *, trashed: bool = False) -> bytes:
        fd, _ = self.open(name, trashed=trashed)
        try:
            return os.pread(fd, length, offset)
        except OSError as error:
            raise self._reading_failed(name, error) from error
        finally:
            os.close(fd)

    def prefetch(self, name: FileName, offset: int, length: int) -> Future[float]:
        """Queue a range to be read into the page cache; see `Prefetcher`. It does not block."""
        if not self._takes_read_advice:
            raise OperationNotImplemented(operation="prefetch")
        queues = prefetch.shared_by(self.disks or (str(self.device),))
        return queues.submit(lambda: self.open(name), offset, length)

    def stat(self, name: FileName) -> ShardStat | None:
        for path, trashed in ((name.path, False), (self.trash_bin.find(name), True)):
            if path is None:
                continue
            try:
                found = os.stat(path, dir_fd=self._root.fd)
            except FileNotFoundError:
                continue
            age_s = clock.timestamp() - found.st_mtime
            return ShardStat(size_bytes=found.st_size, trashed=trashed, age_s=age_s)
        self._verify()
        return None

    def names(self, after: ShardName | None, limit: int) -> list[ShardName]:
        """Published shards in path order, behind `after`."""
        self._verify()
        return listing.shard_names(self.disk, self._root, after, limit)

    def journal_names(self, after: str, limit: int) -> list[JournalName]:
        """Published journal files in the order of their names, behind `after`."""
        self._verify()
        return listing.journal_names(self.disk, self._root, after, limit)

    def backup_names(self) -> list[str]:
        """Published files of database backups."""
        self._verify()
        return listing.backup_names(self.disk, self._root)

    # -- removing -----------------------------------------------------------------------------

    def trash(self, name: FileName, *, is_replaced: bool = False) -> bool:
        with self._guard("trash"), self._folders.pinned(name.folder):
            if not isinstance(name, BackupName):
                self._check_removable()
                return self._with_ballast(lambda: self.trash_bin.put(name, is_replaced=is_replaced))
            # In the trash, an expired backup would displace the shards that newer ones need.
            try:
                self.disk.unlink(name.path, root=self._root.fd)
            except FileNotFoundError:
                return False
            return True

    def restore(self, name: FileName) -> bool:
        with self._guard("restore"), self._folders.pinned(name.folder):
            return self.trash_bin.restore(name)

    def quarantine(self, name: FileName, reason: str) -> bool:
        with self._guard("quarantine"):
            try:
                is_there = self._quarantine.add(name, reason)
            except SourceUnreadable as error:
                raise self._reading_failed(name, error) from error
            except (PermissionError, NotADirectoryError) as error:
                self._verify()
                # The drive can still take shards, so it is not fenced.
                raise OperationAborted(
                    f"{name.path} cannot be linked into {QUARANTINE}/: {error.strerror}."
                ) from error
            self._verify()  # a drive that has left has no files either
            return is_there

    def empty_trash(self, age_s: float) -> int:
        with self._guard("empty_trash"):
            self._check_removable()
            return self.trash_bin.unlink_older(age_s)

    def tend_trash(self, sharers: int) -> None:
        """Enforce age and size. `sharers` drives of this node live on the same file system."""
        with self._guard("trash"):
            self.trash_bin.measure()
            if self._ballast:
                self._ballast.refill(may_be_in_use=True)
            if not self.history.may_remove:
                return
            self.trash_bin.unlink_older(self._limits.trash_s, trusts_downtime=False)
            space, sharers = self.space(), max(sharers, 1)
            allowed = space_policy.allowance(
                space.size_bytes,
                space.free_bytes + sharers * space.trash_bytes,
                trash_fraction=self._limits.trash_fraction,
            )
            self.trash_bin.shrink_replaced(allowed.replaced_bytes // sharers)
            self.trash_bin.shrink(at_most=allowed.trash_bytes // sharers)

    def mark(self, seen: Mark | None, new: Mark, *, may_remove: bool) -> bool:
        """See `HistoryMark.advance`."""
        if not may_remove:
            self.history.hold()  # even if the mark cannot be written
        with self._guard("mark"):
            return self._with_ballast(
                lambda: self.history.advance(seen, new, may_remove=may_remove)
            )

    def _with_ballast(self, work: Callable[[], bool]) -> bool:
        return self._ballast.lend_to(work) if self._ballast else work()

    def _check_removable(self) -> None:
        if not self.history.may_remove:
            raise RemovalHeld(drive=self.identity.drive)

    # -- state --------------------------------------------------------------------------------

    def space(self) -> Space:
        size, available = self.disk.room(self._root.fd)
        return Space(
            size_bytes=size,
            free_bytes=max(0, available - self._limits.reserve(size)),
            trash_bytes=self.trash_bin.size_bytes,
            device=self.device,
            is_fenced=self.fence.is_up or self.stalls.is_stalled(),
        )

    def test_writes_if_due(self) -> None:
        """Fence the drive if it fails its write test, or lift a harmless fence if it passes.

        A drive that has passed is not tested again. One that is full stays in service, so that
        objects can be deleted, and is tested later.
        """
        if self.fence.is_up:
            self.fence.lift_if_harmless(self._test_writes)
        elif self._write_test_at is not None and clock.monotonic() >= self._write_test_at:
            try:
                self._test_writes()
            except OSError as error:
                self._write_test_at = clock.monotonic() + _REPEAT_WRITE_TEST_S
                if (number := error.errno or errno.EIO) not in OUT_OF_SPACE | SHORT_OF_SOMETHING:
                    is_faulty = number == errno.EIO or isinstance(error, SyncFailed)
                    what = f"the write test ({error.strerror})"
                    self.fence.put_up(number, what, is_harmless=not is_faulty)

    def _test_writes(self) -> None:
        write_test.run(self.disk, self._root, self._drafts)
        self._write_test_at = None

    def report_error(self, name: FileName, number: int) -> None:
        """A holder of a descriptor met an error."""
        self.fence.put_up(number, f"{name}, reported by a writer")

    def check_writable(self) -> None:
        if self._page.state == GONE:
            raise DriveGone(drive=self.identity.drive)
        if self.fence.is_up:
            raise DriveFenced(drive=self.identity.drive, why=self.fence.reason)

    # -- steps --------------------------------------------------------------------------------

    def _publish(self, file: OpenFile, *, if_taken: _IfTaken) -> None:
        folder = self._folders.open(file.name.folder)
        status = os.fstat(file.fd.fd)
        if status.st_blocks * 512 - status.st_size > 64 << 10:  # its upload ended the segment early
            self.disk.trim(file.fd.fd, status.st_size)
        _before_fsync.hit()
        self.disk.fsync(file.fd.fd)
        _before_link.hit()
        try:
            self._drafts.link(file, folder.fd)
        except FileExistsError:
            if if_taken == "refuse":
                raise ShardExists(shard=file.name) from None
            if if_taken == "replace":
                with self._drafts.named(file) as path:
                    self.trash_bin.supplant(file.name, path)
        _before_folder_sync.hit()
        self._folders.sync(file.name.folder)
        self.discard(file)
        # A drive that left or was fenced meanwhile has promised nothing.
        self._verify()
        self.check_writable()
        file.published = True
        _before_reply.hit()

    def _sync(self, file: OpenFile) -> None:
        _before_fsync.hit()
        self.disk.fdatasync(file.fd.fd)
        if file.published and os.fstat(file.fd.fd).st_nlink == 0:
            raise ShardMissing(shard=file.name)
        self._verify()
        self.check_writable()

    def _check_current(self, file: OpenFile) -> None:
        """A file opened before the drive left or was fenced may have lost bytes unheard."""
        if file.presence != self._page.presence:
            raise DriveGone("The file was opened before the drive was reattached.", shard=file.name)

    def _make_room(self, size_bytes: int, name: FileName, purpose: Purpose) -> None:
        if (lacking := self._lacking(size_bytes, name, purpose)) <= 0:
            return
        if self.history.may_remove:
            self.trash_bin.shrink(at_most=1 << 62, but_at_least=lacking)
        if self._lacking(size_bytes, name, purpose) > 0:
            raise DriveFull(drive=self.identity.drive)

    def _lacking(self, size_bytes: int, name: FileName, purpose: Purpose) -> int:
        """How much has to go before that file may have so much more."""
        size, available = self.disk.room(self._root.fd)
        if purpose == "moved" or isinstance(name, JournalName):
            available = self.disk.room_with_last_inodes(self._root.fd) or available
        available -= self._promised.unwritten_bytes()
        return size_bytes - (available - self._limits.reserve(size, name, purpose))

    @contextmanager
    def _guard(self, what: str) -> Iterator[None]:
        """Let only writable drives in; turn what the disk says into what it means."""
        self.check_writable()
        token = self.stalls.begin() if what in _TIMED else None
        try:
            yield
            if what in ("sync", "publish"):
                self.stalls.flushed()
        except SyncFailed as error:
            raise self._fenced(error, what) from error
        except OSError as error:
            if error.errno in OUT_OF_SPACE:
                raise DriveFull(drive=self.identity.drive) from error
            if error.errno in SHORT_OF_SOMETHING:
                raise NodeUnreachable(f"The node is short of resources: {error}.") from error
            # Names that vanish under us are the drive leaving, more often than it failing.
            self._verify()
            raise self._fenced(error, what) from error
        finally:
            self.stalls.end(token)

    def _fenced(self, error: OSError, what: str) -> DriveFenced:
        self.fence.put_up(error.errno or errno.EIO, what, may_be_sync=isinstance(error, SyncFailed))
        return DriveFenced(drive=self.identity.drive, why=f"{what}: {error.strerror}")

    def _reading_failed(self, name: FileName, error: OSError) -> Exception:
        if error.errno in SHORT_OF_SOMETHING:
            return NodeUnreachable(f"The node is short of resources: {error}.")
        self._verify()
        if isinstance(error, FileNotFoundError):
            return ShardMissing(shard=name)
        return ShardCorrupt(f"The drive cannot read the shard: {error.strerror}.", shard=name)
