"""Space that a drive holds for freeing space: for the journal, its history mark and the trash.

Another program can take a drive's reserve, but not this. The calls block.
"""

from __future__ import annotations

import shutil
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from objstore_core.base.io import ballast, strict_paths
from storage_nodes.node import drafts
from storage_nodes.node.disk import OUT_OF_SPACE, OwnedFd, SyncFailed

SIZE_BYTES, INODES = 8 << 20, 16

Result = TypeVar("Result")


class DriveBallast:
    """It is thread-safe."""

    def __init__(self, root: OwnedFd) -> None:
        self._root = root  # keeps the descriptor in the path open
        self._folder = Path(f"/proc/self/fd/{root.fd}", drafts.FOLDER)
        self._lock = threading.RLock()

    def refill(self, *, may_be_in_use: bool) -> None:
        """With `may_be_in_use`, it leaves room for a journal file that is being written."""
        leave_bytes, leave_inodes = (SIZE_BYTES, INODES) if may_be_in_use else (0, 0)
        with self._lock, suppress(OSError):
            if not strict_paths.exists(file := self._folder / ballast.FILE):
                file.parent.mkdir(exist_ok=True)
                file.touch()
            ballast.hold_inodes(self._folder, INODES, leave_inodes)
            spare_bytes = shutil.disk_usage(self._folder).free - leave_bytes
            if (size_bytes := min(SIZE_BYTES - file.stat().st_size, spare_bytes)) > 0:
                ballast.grow(self._folder, size_bytes)

    def release_if_needed(self) -> None:
        """Call it before a journal file is created."""
        with self._lock, suppress(OSError):
            ballast.release_inodes(self._folder, until_free=2)
            if shutil.disk_usage(self._folder).free < SIZE_BYTES:
                ballast.release_all(self._folder)

    def lend_to(self, work: Callable[[], Result]) -> Result:
        """Call `work`, and again with the ballast released if it finds the disk full."""
        try:
            return work()
        except OSError as error:
            if error.errno not in OUT_OF_SPACE or isinstance(error, SyncFailed):
                raise
        with self._lock:
            self.release_if_needed()
            try:
                return work()
            finally:
                self.refill(may_be_in_use=False)
