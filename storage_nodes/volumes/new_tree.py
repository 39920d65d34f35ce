"""Makes a directory with many new files durable, with as few flushes as its volume allows."""

from __future__ import annotations

import errno
import os
import platform
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from objstore_core.base.host_limits import MEMINFO
from objstore_core.base.io import linux, strict_paths
from objstore_core.base.io.files import sync_directory
from storage_nodes.volumes import mounts

_KINDS = ("ext4", "xfs", "btrfs")
# syncfs reports failed writes since Linux 5.8, and a failed commit of the journal since 5.17.
_MIN_KERNEL = (5, 17)
# It also waits for what other programs have written.
_MAX_DIRTY_KIB = 128 << 10


@contextmanager
def made_durable(top: Path) -> Iterator[None]:
    """What the block writes below `top` is durable afterwards, or OSError is raised."""
    fd = os.open(top, os.O_RDONLY)  # first, because syncfs reports the errors since then
    try:
        yield
        rest = [] if _suits_syncfs(top) and _try_syncfs(fd) else strict_paths.descendants(top)
        # `top` in any case: ext4 without a journal writes metadata after the flush of syncfs.
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(sync_directory, [top, *rest]))
    finally:
        os.close(fd)


def _try_syncfs(fd: int) -> bool:
    try:
        linux.sync_file_system(fd)
    except OSError as error:
        if error.errno in (errno.ENOSYS, errno.EPERM):  # in a sandbox
            return False
        raise
    return True


def _suits_syncfs(top: Path) -> bool:
    kernel = tuple(map(int, re.findall(r"\d+", platform.release())[:2]))
    if kernel >= _MIN_KERNEL and mounts.mount_of(top.resolve(), mounts.table()).kind in _KINDS:
        with suppress(OSError):
            dirty = re.search(r"^Dirty:\s+(\d+)", MEMINFO.read_text(), re.MULTILINE)
            return dirty is not None and int(dirty[1]) <= _MAX_DIRTY_KIB
    return False
