"""Keeps the bytes of a shard file in `quarantine/`, whatever becomes of its name."""

import os
import re
from itertools import count

from storage_nodes.formats.shard_name import FileName
from storage_nodes.node.disk import OwnedFd
from storage_nodes.node.folders import Folders
from storage_nodes.node.naming import Naming

QUARANTINE = "quarantine"
_REASON = re.compile(r"[a-z][a-z0-9-]{0,63}")
_CHUNK_BYTES = 1 << 20


class Quarantine:
    """The quarantine of one drive. Nothing in it is replaced or deleted."""

    def __init__(self, root: OwnedFd, folders: Folders, naming: Naming) -> None:
        self._root = root
        self._folders = folders
        self._naming = naming

    def add(self, name: FileName, reason: str) -> bool:
        """Link or copy the file durably into `quarantine/REASON`. False if it does not exist.

        If another file of that name is there, the directory is `REASON-2`, and so on.
        """
        if not _REASON.fullmatch(reason):
            raise ValueError(
                "A reason consists of up to 64 lower-case letters, digits and hyphens."
            )
        try:
            os.stat(name.path, dir_fd=self._root.fd)
        except FileNotFoundError:
            return False
        for number in count(1):
            folder = f"{QUARANTINE}/{reason}" + (f"-{number}" if number > 1 else "")
            self._folders.open(folder)
            try:
                self._naming.link_or_copy(name.path, f"{folder}/{name}")
            except FileExistsError:
                if not self._are_equal(name.path, f"{folder}/{name}"):
                    continue
            # The operator may have deleted the directories since they were last synced.
            for each in (folder, QUARANTINE, "."):
                self._folders.sync(each)
            break
        return True

    def _are_equal(self, path: str, other: str) -> bool:
        flags = os.O_RDONLY | os.O_CLOEXEC
        try:
            one, two = (OwnedFd(os.open(at, flags, dir_fd=self._root.fd)) for at in (path, other))
            if os.path.sameopenfile(one.fd, two.fd):
                return True
            while (chunk := os.read(one.fd, _CHUNK_BYTES)) == os.read(two.fd, _CHUNK_BYTES):
                if not chunk:
                    return True
        except OSError:
            return False
        return False
