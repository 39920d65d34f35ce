"""Files of a drive that have no published name yet.

Here: making them, in a folder of their own; giving them a
name that is free. Not here: the order of fsyncs (`drive`), names that are taken (`trash`).

They are never made with O_TMPFILE: btrfs does not log the fsync of a file without links, so a power
cut would leave the published shard empty.

Promise: what a crash leaves of them nobody can reach by a shard's name, and `sweep` removes it.
OSErrors are the caller's to judge.
"""

import os
import secrets
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from objstore_core.base.io.files import NO_HARD_LINK, require_unused
from storage_nodes.formats.shard_name import FileName, parse_name
from storage_nodes.node.disk import Disk, OwnedFd
from storage_nodes.node.folders import Folders
from storage_nodes.node.naming import COPY_SUFFIX, Naming
from storage_nodes.stores.base import Purpose

FOLDER = "tmp"


class OpenFile:
    """A shard being written: the node's own descriptor, and the presence it belongs to."""

    __slots__ = ("fd", "name", "presence", "published", "publishing", "purpose", "temporary")

    def __init__(self, name: FileName, fd: OwnedFd, temporary: str | None, presence: int) -> None:
        self.name = name
        self.fd = fd
        self.temporary = temporary
        self.presence = presence
        self.published = False
        self.publishing = threading.Lock()
        self.purpose: Purpose = "shard"


class Drafts:
    """The unpublished files of one presence of a drive."""

    def __init__(
        self, disk: Disk, root: OwnedFd, folders: Folders, naming: Naming | None = None
    ) -> None:
        self._disk = disk
        self._root = root
        self._folders = folders
        self._naming = naming or Naming(disk, root)

    def new(self, name: FileName, presence: int) -> OpenFile:
        """An empty file that is to have this name."""
        self._folders.open(FOLDER)
        path = f"{FOLDER}/{_unique(name)}"
        fd = self._disk.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, root=self._root.fd)
        return OpenFile(name, OwnedFd(fd), path, presence)

    def link(self, file: OpenFile, folder: int) -> None:
        """Give it its name in the open `folder`; FileExistsError when another file has it."""
        path = file.name.path
        with self._naming.lock(path):
            try:
                self._disk.link_open_file(file.fd.fd, str(file.name), folder=folder)
            except OSError as error:
                if error.errno not in NO_HARD_LINK or file.temporary is None:
                    raise
                require_unused(path, dir_fd=self._root.fd)
                self._naming.move(file.temporary, path)
            else:
                self._naming.flush_name(path)
        if file.purpose == "pack":
            # Appends follow. On FUSE, a descriptor belongs to the name by which it was opened.
            file.fd = OwnedFd(self._disk.open(path, os.O_RDWR, root=self._root.fd))

    @contextmanager
    def named(self, file: OpenFile) -> Iterator[str]:
        """A path that leads to the file until it is renamed or this ends."""
        folder = self._folders.open(FOLDER)
        text = _unique(file.name)
        path = f"{FOLDER}/{text}"
        try:
            self._disk.link_open_file(file.fd.fd, text, folder=folder.fd)
        except OSError as error:
            if error.errno not in NO_HARD_LINK or file.temporary is None:
                raise
            path = file.temporary
        try:
            yield path
        finally:
            self._unlink_quietly(path)

    def discard(self, file: OpenFile) -> None:
        """Forget the name it has among the drafts, if it has one."""
        temporary, file.temporary = file.temporary, None
        if temporary is not None:
            self._unlink_quietly(temporary)

    def sweep(self) -> None:
        """Remove what writers of an earlier presence left unpublished."""
        folder = self._folders.open(FOLDER)
        for text in os.listdir(folder.fd):
            with suppress(ValueError):
                self._unlink_quietly(parse_name(text.rpartition(".")[0]).path + COPY_SUFFIX)
            self._unlink_quietly(f"{FOLDER}/{text}")

    def _unlink_quietly(self, path: str) -> None:
        # What stays is swept at the next start; nobody can reach it by a shard's name.
        with suppress(OSError):
            self._disk.unlink(path, root=self._root.fd)


def _unique(name: FileName) -> str:
    return f"{name}.{secrets.token_hex(8)}"
