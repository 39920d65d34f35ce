"""A tier in a directory: private files that are durable when `save` returns."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path
from typing import Any

from django.core.files.base import File
from django.core.files.storage import FileSystemStorage

from objstore_core.base.io.files import sync_directory


class PrivateFileSystemStorage(FileSystemStorage):
    """Files are 0600 and directories 0700, unless the options say otherwise."""

    rewrites_in_place = True

    def __init__(self, *args: Any, **options: Any) -> None:
        if "file_permissions_mode" not in options:
            options["file_permissions_mode"] = 0o600
            options.setdefault("directory_permissions_mode", 0o700)
        super().__init__(*args, **options)

    def get_available_name(self, name: str, max_length: int | None = None) -> str:
        return name

    def _save(self, name: str, content: File[bytes]) -> str:
        path = Path(self.path(name))
        for directory in (Path(self.location), path.parent):
            directory.mkdir(self.directory_permissions_mode or 0o777, parents=True, exist_ok=True)
        # Never truncated first. A blob's content is fixed by its name, so a worker that has lost
        # its lease can only write the same bytes again.
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            for piece in content.chunks():
                file.write(piece)
            file.truncate()
            file.flush()
            self.set_permissions(name)
            os.fsync(file.fileno())
        for directory in (path.parent, path.parent.parent):
            sync_directory(directory)
        return name

    def set_permissions(self, name: str) -> None:
        """Give a file and its subdirectory the configured modes, where the mount allows that."""
        path = Path(self.path(name))
        modes = [(path, self.file_permissions_mode)]
        if "/" in name:
            modes.append((path.parent, self.directory_permissions_mode))
        for each, mode in modes:
            with suppress(OSError):
                if mode is not None and stat.S_IMODE(each.stat().st_mode) != mode:
                    each.chmod(mode)
