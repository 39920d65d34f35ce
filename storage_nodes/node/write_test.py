"""Sends bytes through the steps by which a pack is published, appended to and read."""

from __future__ import annotations

import errno
import mmap
import os
from contextlib import suppress
from uuid import UUID

from storage_nodes.formats.shard_name import SHARDS, ShardName
from storage_nodes.node.disk import Disk, OwnedFd
from storage_nodes.node.drafts import Drafts
from storage_nodes.node.folders import Folders

_BLOCK_BYTES = 4096


class _TestName(ShardName):
    """A name among the shards that no listing or rebuild takes for one."""

    def __str__(self) -> str:
        return "write-test"

    @property
    def folder(self) -> str:
        return SHARDS


_NAME = _TestName(UUID(int=0), 0, 0)


def run(disk: Disk, root: OwnedFd, drafts: Drafts) -> None:
    """Raise OSError unless the bytes come back. It ignores the drive's fence and its reserve."""
    header, record = os.urandom(_BLOCK_BYTES), os.urandom(_BLOCK_BYTES)
    with suppress(FileNotFoundError):
        os.unlink(_NAME.path, dir_fd=root.fd)  # left by a killed node
    try:
        _write(disk, root, drafts, header, record)
        if _read(disk, root) != header + record:
            raise OSError(errno.EBADMSG, "The bytes that were read differ from those written")
    finally:
        with suppress(OSError):
            os.unlink(_NAME.path, dir_fd=root.fd)


def _write(disk: Disk, root: OwnedFd, drafts: Drafts, header: bytes, record: bytes) -> None:
    folder = Folders(disk, root).open(_NAME.folder)
    file = drafts.new(_NAME, presence=0)
    file.purpose = "pack"
    try:
        disk.allocate(file.fd.fd, 3 * _BLOCK_BYTES, as_length=True)
        disk.write(file.fd.fd, 0, [header])
        disk.fsync(file.fd.fd)
        drafts.link(file, folder.fd)
        disk.fsync(folder.fd)
    finally:
        drafts.discard(file)
    writer = OwnedFd(disk.reopen(file.fd.fd, os.O_RDWR))
    disk.bypass_cache(writer.fd)
    aligned = mmap.mmap(-1, _BLOCK_BYTES)
    aligned.write(record)
    disk.write_durably(writer.fd, _BLOCK_BYTES, [memoryview(aligned)])
    if os.fstat(writer.fd).st_nlink == 0:  # a writer would take its pack for deleted
        raise OSError(errno.ESTALE, "A published file has no links")
    disk.trim(writer.fd, 2 * _BLOCK_BYTES)


def _read(disk: Disk, root: OwnedFd) -> bytes:
    reader = OwnedFd(disk.open(_NAME.path, os.O_RDONLY, root=root.fd))
    return os.pread(reader.fd, 3 * _BLOCK_BYTES, 0)
