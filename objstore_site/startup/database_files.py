"""Recognizes an embedded database that is incomplete or a live copy, and sets one aside."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.io.files import replace_durably
from objstore_site.home import database_path
from objstore_site.home.directory import Home
from objstore_site.startup.facts import LiveCopy
from objstore_site.system import privileges
from storage_nodes.volumes.fingerprints import birth_ns

# In the home, until a recovery has dealt with the copy.
COPIED_FILE = "postgresql.copied"
# In the home during `objstore backup hold`, with the time of its creation. A copy has it even if
# the store was restarting, and so had no pid file, when the database was listed.
HELD_FILE = "postgresql.held"
_MERGED = b"compared"
# PostgreSQL creates its pid file within this time of the start that the file records.
_START_S = 2


def is_incomplete(data: Path) -> bool:
    """Whether the directory has part of a database, with which no server can start."""
    return os.path.isdir(data / "base") and not os.path.exists(data / "PG_VERSION")


def is_private(data: Path) -> bool:
    """Whether the directory exists, with an owner and a mode that PostgreSQL can accept."""
    try:
        found = data.stat()
    except OSError:
        return False
    owner = privileges.expected_owner()
    is_owned = found.st_uid == owner[0] if owner else found.st_uid != 0
    return is_owned and not found.st_mode & 0o027


def live_copy(home: Home) -> LiveCopy:
    """Whether the files were copied from a server that had not stopped, and so may not agree."""
    for file, line in ((home.database / "postmaster.pid", 2), (home.path / HELD_FILE, 0)):
        with suppress(OSError, ValueError, IndexError):
            started = int(file.read_bytes().splitlines()[line])
            if min(map(_created, (file, home.database / "global/pg_control"))) > started + _START_S:
                return LiveCopy.NEW
    try:
        is_merged = (home.path / COPIED_FILE).read_bytes() == _MERGED
    except OSError:
        return LiveCopy.NO
    return LiveCopy.MERGED if is_merged else LiveCopy.NEW


def mark(home: Home, state: LiveCopy) -> None:
    """Record the state for later starts."""
    if state is LiveCopy.NO:
        (home.path / COPIED_FILE).unlink(missing_ok=True)
    else:
        replace_durably(home.path / COPIED_FILE, _MERGED if state is LiveCopy.MERGED else b"")
    (home.path / HELD_FILE).unlink(missing_ok=True)


def was_copied(file: Path) -> bool:
    """Whether the file was created after its last change, as a copy that keeps times is."""
    try:
        return _created(file) > file.stat().st_mtime + _START_S
    except OSError:
        return False


def sibling(home: Home, label: str) -> Path:
    """An unused name beside the stopped database."""
    database_path.make_renamable(home.database_entry)
    return home.database.with_name(f"{home.database.name}.{label}-{clock.now():%Y%m%dT%H%M%S.%f}")


def set_aside(home: Home, label: str) -> Path:
    """Rename the stopped database, and leave an empty directory for the next."""
    former = sibling(home, label)
    data = home.database
    data.rename(former)
    data.mkdir(mode=0o700)
    database_path.sync_directory(data.parent)
    return former


def _created(path: Path) -> int:
    """The file's time of birth, which no copy preserves; 0 if the file system has none."""
    return birth_ns(path) // 10**9
