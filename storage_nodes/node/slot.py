"""A path the daemon was told to serve, whether or not its drive is there.

Here: taking a drive up, noticing within a second that it left, taking it up again. Not here: what
is done with it (`drive`). A path that cannot be served says why, and is looked at again.
"""

import errno
import logging
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from uuid import UUID

import msgspec

from objstore_core.base.clock import monotonic
from objstore_core.base.config import config
from objstore_core.base.errors import DriveGone, InvalidArgument, StoreError
from objstore_core.base.memory_plan import transfer_bytes
from storage_nodes.node import added_drives, spare_identity, stalls
from storage_nodes.node.buffers import BodyBuffers
from storage_nodes.node.disk import CWD, NO_INODES, Disk, OwnedFd, lacks_inodes
from storage_nodes.node.drive import Drive, DriveLimits
from storage_nodes.node.fence import Fence
from storage_nodes.node.identity import (
    IDENTITY,
    DriveRefused,
    Identity,
    Place,
    lock,
    place_of,
    read_identity,
)
from storage_nodes.node.page import FENCED, Page
from storage_nodes.stores.base import Space
from storage_nodes.volumes import probe, volume

log = logging.getLogger(__name__)
# Blocking calls of remote clients one drive works on at once; a hung drive holds up no other.
_THREADS = 8
_LOOK_EVERY_S = 1.0
_TEND_EVERY_S = 10.0
# How long a stop waits for a look that is under way.
_LAST_LOOK_S = 1.0
# How long a start waits for drives that are slow to answer.
_FIRST_LOOK_S = 5.0
# A look that takes this long means that the disk hangs.
_HUNG_S = 15.0
_NOTHING = Space(size_bytes=0, free_bytes=0, trash_bytes=0, device=0)


class Slots:
    """All paths of one daemon."""

    def __init__(
        self,
        paths: list[Path],
        cluster: UUID,
        *,
        limits: DriveLimits,
        state: Path,
        disk: Disk,
        home_has_ballast: bool = True,
    ) -> None:
        self.cluster = cluster
        self.limits = limits
        self.state = state
        self.home_has_ballast = home_has_ballast
        self.disk = disk
        self.buffers = BodyBuffers(transfer_bytes(config()))
        self.slots = [Slot(path, self) for path in paths]
        self._attaching = threading.Lock()

    def attach(self, path: Path) -> "Slot":
        """Serve a formatted drive now and after restarts; InvalidArgument if that is impossible."""
        with self._attaching:
            slot = next((one for one in self.slots if one.path == path), None) or Slot(path, self)
            is_new = slot not in self.slots
            try:
                slot.look()
                if slot.drive is None:
                    raise InvalidArgument(f"The node cannot serve {path}. {slot.reason}")
                added_drives.record(self.state, path)
            except BaseException:
                if is_new:
                    slot.close()
                raise
            if is_new:
                self.slots = [*self.slots, slot]
                slot.watcher.start()
                slot.tender.start()
            return slot

    def watch(self) -> None:
        """Look at every path from now on: each in a thread of its own, as one may hang."""
        for slot in self.slots:
            slot.watcher.start()
            slot.tender.start()
        deadline = monotonic() + _FIRST_LOOK_S
        for slot in self.slots:
            slot.looked.wait(max(0.0, deadline - monotonic()))

    def find(self, drive: UUID) -> "Slot":
        """The slot whose drive is, or last was, `drive`."""
        for slot in self.slots:
            if slot.uuid == drive:
                return slot
        raise DriveGone("This node does not serve that drive.", drive=drive)

    def close(self) -> None:
        """Let go of every drive, whatever one that hangs is at: the next daemon wants them."""
        for slot in self.slots:
            slot.close()

    def sharers(self, device: int) -> int:
        """How many drives of this node live on one file system."""
        drives = [slot.drive for slot in self.slots]
        return sum(1 for drive in drives if drive is not None and drive.device == device)


class Slot:
    """One path. `uuid` stays known while its drive is away."""

    def __init__(self, path: Path, house: Slots) -> None:
        self.path = path
        self.uuid: UUID | None = None
        self.drive: Drive | None = None
        self.reason = "The drive has not responded yet."
        self.page = Page()
        self.pool = ThreadPoolExecutor(_THREADS, thread_name_prefix=f"drive {path.name}")
        # Readiness probes and history marks wait neither behind bodies nor behind each other.
        self.probe_pool = ThreadPoolExecutor(1, thread_name_prefix=f"probe {path.name}")
        self.mark_pool = ThreadPoolExecutor(1, thread_name_prefix=f"mark {path.name}")
        self.buffers = house.buffers
        self._house = house
        self._place: Place | None = None
        # The open directory and identity file that `_place` describes.
        self._opened: tuple[OwnedFd, ...] = ()
        self._lock: OwnedFd | None = None
        self._looking = threading.Lock()
        self.looked = threading.Event()
        self._stop = threading.Event()
        self._space = _NOTHING
        self._looked_at = monotonic()
        self.watcher = threading.Thread(target=self._watch, name=f"watch {path}", daemon=True)
        self._lacks_inodes = False
        # Apart from the look: very much trash takes long, and is no sign that the disk hangs.
        self.tender = threading.Thread(target=self._tend, name=f"tend {path}", daemon=True)

    def present(self) -> Drive:
        """The drive, or DriveGone with the reason."""
        drive = self.drive
        if drive is None:
            raise DriveGone(drive=self.uuid, why=self.reason)
        return drive

    def look(self) -> None:
        """Take the drive up when it is there, let it go when it is not."""
        with self._looking:
            if self._stop.is_set():
                return
            if self.drive is not None and not self._is_in_place():
                self._leave("The path no longer leads to the drive.")
            if self.drive is None and not self._stop.is_set():
                self._try_to_serve()
            if self.drive is not None:
                self.drive.test_writes_if_due()
            self._measure()

    def verify(self) -> None:
        """DriveGone unless the path still leads to the drive that was taken up."""
        if not self._is_in_place():
            with self._looking:
                if self.drive is not None and not self._is_in_place():
                    self._leave("The path no longer leads to the drive.")
            raise DriveGone(drive=self.uuid, why=self.reason)

    def describe(self) -> dict[str, object]:
        """The line of this path in the answer to `drives`; touches no disk."""
        drive, space = self.drive, self._space
        state, reason = "gone", self.reason
        if drive is not None:
            state = "fenced" if self.page.state == FENCED else "serving"
            reason = drive.fence.reason or (NO_INODES if self._lacks_inodes else "")
            if state == "serving" and drive.stalls.is_stalled():
                state, reason = "fenced", stalls.REASON
        if monotonic() - self._looked_at > _HUNG_S:
            state, reason = "gone", "The drive is not responding."
        return {
            "path": str(self.path),
            "uuid": str(self.uuid) if self.uuid else None,
            "state": state,
            "reason": reason,
            "size": space.size_bytes,
            "free": space.free_bytes,
            "trash": space.trash_bytes,
            "purged_until": drive.trash_bin.purged_until if drive else None,
            "device": space.device,
            "disks": list(drive.disks) if drive else [],
            "mark": msgspec.to_builtins(drive.history.mark) if drive else None,
            "may_remove_s": drive.history.permitted_s if drive else 0.0,
        }

    def close(self) -> None:
        if self._stop.is_set():
            return
        self._stop.set()
        has_turn = self._looking.acquire(timeout=_LAST_LOOK_S)
        try:
            self._leave("The node is stopping.")
        finally:
            if has_turn:
                self._looking.release()
        for pool in (self.pool, self.probe_pool, self.mark_pool):
            pool.shutdown(wait=False, cancel_futures=True)
        self.page.close()

    def _watch(self) -> None:
        while True:
            self.look()
            self.looked.set()
            if self._stop.wait(_LOOK_EVERY_S):
                return

    def _tend(self) -> None:
        self.looked.wait()
        due = monotonic()
        while True:
            # Other drives on this file system may need the space that this trash takes.
            if monotonic() >= due or self._space.trash_bytes > self._space.free_bytes / 4:
                self._tend_trash()
                due = monotonic() + _TEND_EVERY_S
            if self._stop.wait(min(_TEND_EVERY_S, _LOOK_EVERY_S)):
                return

    def _tend_trash(self) -> None:
        drive = self.drive
        if drive is None or drive.fence.is_up:
            return
        try:
            drive.tend_trash(self._house.sharers(drive.device))
        except StoreError as error:
            log.warning("Trash purge failed", extra={"path": str(self.path), "why": str(error)})

    def _measure(self) -> None:
        self._space = _NOTHING
        if self.drive is not None:
            try:
                self._space = self.drive.space()
                is_short = self._space.free_bytes < 128 << 20
                self._lacks_inodes = is_short and lacks_inodes(os.statvfs(self.path))
            except OSError as error:
                self._leave(f"The file system is unavailable: {error.strerror}.")
        self._looked_at = monotonic()

    def _try_to_serve(self) -> None:
        try:
            self._serve()
        except DriveRefused as refusal:
            if str(refusal) == self.reason:  # not at once, because the drive may be being erased
                self._restore_identity()
            self._refuse(str(refusal))
        except FileNotFoundError:
            self._refuse("The directory does not exist; its disk may not be mounted.")
        except OSError as error:
            self._refuse(f"{error.strerror}: {error.filename or self.path}")

    def _restore_identity(self) -> None:
        with suppress(OSError):  # the drive stays refused
            if spare_identity.restore(self.path, str(self._house.cluster)):
                log.warning("Drive identity restored", extra={"path": str(self.path)})

    def _serve(self) -> None:
        house = self._house
        root = OwnedFd(house.disk.open_folder(str(self.path), root=CWD))
        identity = read_identity(root.fd, house.cluster)
        if any(other.uuid == identity.drive for other in house.slots if other is not self):
            raise DriveRefused(f"The drive {identity.drive} is served at another path already.")
        probe.wait_while_frozen(root.fd)
        held = lock(root.fd)
        identity_file = OwnedFd(os.open(IDENTITY, os.O_RDONLY, dir_fd=root.fd))
        place = place_of(str(self.path))
        if place.root != _device_and_inode(root.fd):
            raise DriveRefused("The path changed during the drive check.")
        if identity.drive != self.uuid:
            # Holders of the other identity's page must not see this drive's state in it.
            self.page = Page() if self.uuid else self.page
            self.uuid = identity.drive
        fence = Fence(house.disk, root, house.state / f"{identity.drive}.fence", self.page)
        self.page.serve(fenced=bool(fence.reason))
        self._place, self._lock, self._opened = place, held, (root, identity_file)
        try:
            drive = self._build(root, identity=identity, fence=fence)
            drive.test_writes_if_due()  # before any client or probe can reach it
            self.drive = drive
        except BaseException:
            self._leave("The drive could not be attached.")
            raise
        self.reason = ""
        log.info("Drive attached", extra={"path": str(self.path), "drive": str(self.uuid)})

    def _build(self, root: OwnedFd, *, identity: Identity, fence: Fence) -> Drive:
        house = self._house

        def build() -> Drive:
            found = volume.describe(self.path)
            return Drive(
                identity,
                root,
                disk=house.disk,
                page=self.page,
                fence=fence,
                limits=house.limits,
                verify=self.verify,
                volume=found,
                has_ballast=not house.home_has_ballast
                or found.device != volume.describe(house.state).device,
            )

        try:
            return build()
        except OSError as error:
            # It is there but refuses: readable as far as it goes, fenced.
            fence.put_up(error.errno or errno.EIO, "attaching the drive", may_be_sync=False)
            return build()

    def _refuse(self, reason: str) -> None:
        if reason != self.reason:
            log.warning("Failed to attach drive", extra={"path": str(self.path), "why": reason})
        self.reason = reason

    def _leave(self, reason: str) -> None:
        self.page.leave()
        if self.drive is not None:
            level = logging.INFO if self._stop.is_set() else logging.WARNING
            log.log(level, "drive gone", extra={"path": str(self.path), "why": reason})
        self.drive, self._lock, self._place, self.reason = None, None, None, reason
        self._opened = ()

    def _is_in_place(self) -> bool:
        try:
            if (place := place_of(str(self.path))) == self._place:
                return True
            # FUSE and SMB may renumber inodes, and the open files then show the new numbers too.
            opened = [_device_and_inode(one.fd) for one in self._opened]
            return [place.root, place.identity] == opened
        except OSError:
            return False


def _device_and_inode(fd: int) -> tuple[int, int]:
    found = os.fstat(fd)
    return found.st_dev, found.st_ino
