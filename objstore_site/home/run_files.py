"""Keeps damage to logs, and to the files that every run writes anew, from doing harm."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.damaged_files import READ_ERRORS, json_object, read_text
from objstore_core.base.io.files import replace_durably
from objstore_site.home import last_run

_DISPOSABLE = ("*.json", "*.notice", "*.txt", "metrics/*", "roles/*")
_RECORDS = (last_run.FILE, "run/servers.json", "run/*-address.json")


def discard_damaged(home: Path) -> None:
    """For a locked home. A log whose last block is unreadable could not be appended to."""
    for file in (
        one for pattern in _DISPOSABLE for one in strict_paths.glob(home / "run", pattern)
    ):
        with suppress(OSError):
            if strict_paths.is_file(file) and file.stat().st_size and read_text(file) == "":
                file.unlink()
    for log in strict_paths.glob(home, "logs/*.log"):
        with suppress(OSError):
            if strict_paths.is_file(log) and _has_unreadable_end(log):
                log.replace(log.with_name(f"{log.name}.damaged"))


class RunRecords:
    """The runner's memory of the files through which commands find the running store."""

    def __init__(self, home: Path) -> None:
        self._home = home
        self._texts: dict[Path, str] = {}

    def renew(self) -> None:
        """Remember the intact files, and write the others as they last were."""
        found = (file for pattern in _RECORDS for file in strict_paths.glob(self._home, pattern))
        for file in {*found, *self._texts}:
            with suppress(OSError):
                if (text := read_text(file)) and json_object(text):
                    self._texts[file] = text
                elif file in self._texts:
                    replace_durably(file, self._texts[file])


def _has_unreadable_end(log: Path) -> bool:
    try:
        with log.open("rb") as file:
            os.pread(file.fileno(), 1, max(0, log.stat().st_size - 1))
    except OSError as error:
        return error.errno in READ_ERRORS
    return False
