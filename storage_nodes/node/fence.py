"""The durable fence of a drive: up on the first write or fsync error.

If the file system only refused an operation, nothing can have been lost, and a successful test
write lifts the fence. After any other error it stays until a person says so.

The flag in the shared page goes up first, so that every holder stops counting; then two files make
it durable, one on the drive and one beside the node's state, because the drive may refuse.
"""

import errno as errors
import json
import logging
import os
import threading
from collections.abc import Callable
from pathlib import Path

from objstore_core.base import clock
from storage_nodes.node.disk import CWD, Disk, OwnedFd
from storage_nodes.node.page import FENCED, Page

log = logging.getLogger(__name__)
_FILE = "fence"
_FORBIDDEN = (errors.EACCES, errors.EPERM)
# A failed fsync may report these too, and then data may be lost.
_REFUSED_UNLESS_SYNCING = (errors.EROFS, errors.ENOENT)
_FIRST_TEST_S, _LONGEST_PAUSE_S = 2.0, 600.0


class Fence:
    """The fence of one presence of a drive."""

    def __init__(self, disk: Disk, root: OwnedFd, state_file: Path, page: Page) -> None:
        self._disk = disk
        self._root = root
        self._state_file = state_file
        self._page = page
        self._lock = threading.RLock()
        self._is_harmless = True
        self._test_at, self._pause_s = 0.0, _FIRST_TEST_S
        self.reason = self._read()

    @property
    def is_up(self) -> bool:
        return self._page.state == FENCED

    def put_up(
        self, number: int, what: str, *, may_be_sync: bool = True, is_harmless: bool = False
    ) -> None:
        """Fence the drive. Durable on return, as far as anything there still can be."""
        self._page.fence()
        with self._lock:
            self._page.fence()  # again, in case it was being lifted
            self._is_harmless &= (
                is_harmless
                or number in _FORBIDDEN
                or (number in _REFUSED_UNLESS_SYNCING and not may_be_sync)
            )
            self._test_at = clock.monotonic() + self._pause_s
            name = errors.errorcode.get(number, str(number))
            self.reason = self.reason or f"{name} at {what}"
            when = clock.now().isoformat()
            stored = {"when": when, "errno": name, "what": what, "harmless": self._is_harmless}
            text = json.dumps(stored).encode() + b"\n"
            log.error("drive fenced", extra={"drive": self._state_file.stem, "why": self.reason})
            for path, root in ((_FILE, self._root.fd), (str(self._state_file), CWD)):
                try:
                    self._write(path, root, text)
                except OSError as error:
                    log.error("Failed to write fence file", extra={"path": path, "why": str(error)})

    def take_down(self) -> None:
        """Lift the fence, durably; OSError when the drive still refuses, and the fence stays."""
        with self._lock:
            for path, root in ((_FILE, self._root.fd), (str(self._state_file), CWD)):
                try:
                    os.unlink(path, dir_fd=root)
                except FileNotFoundError:
                    continue
                self._sync_folder(path, root)
            self.reason, self._is_harmless = "", True
            self._page.serve(fenced=False)

    def lift_if_harmless(self, test_write: Callable[[], None]) -> None:
        """Lift a fence whose cause cannot have lost data, if a test write succeeds now."""
        with self._lock:
            if not (self.is_up and self._is_harmless) or clock.monotonic() < self._test_at:
                return
            try:
                test_write()
                self.take_down()
            except OSError:
                self._test_at = clock.monotonic() + _FIRST_TEST_S
                return
            # The cause may be one folder that the test does not reach.
            self._pause_s = min(2 * self._pause_s, _LONGEST_PAUSE_S)
            log.warning("Fence lifted after a test write", extra={"drive": self._state_file.stem})

    def _read(self) -> str:
        reasons = []
        for path, root in ((_FILE, self._root.fd), (str(self._state_file), CWD)):
            try:
                fd = OwnedFd(self._disk.open(path, os.O_RDONLY, root=root))
            except FileNotFoundError:
                continue
            try:
                stored = json.loads(os.read(fd.fd, 4096))
                reasons.append(f"{stored['errno']} at {stored['what']}")
                self._is_harmless &= stored.get("harmless") is True
            except ValueError, KeyError, TypeError, OSError:
                reasons.append("an unreadable fence file")
                self._is_harmless = False
        return next(iter(reasons), "")

    def _write(self, path: str, root: int, text: bytes) -> None:
        fd = OwnedFd(self._disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, root=root))
        self._disk.write(fd.fd, 0, [text])
        self._disk.fsync(fd.fd)
        self._sync_folder(path, root)

    def _sync_folder(self, path: str, root: int) -> None:
        folder = OwnedFd(self._disk.open_folder(os.path.dirname(path) or ".", root=root))
        self._disk.fsync(folder.fd)
