"""Recognizes an embedded database that is damaged, or was copied while its server ran."""

from __future__ import annotations

import ctypes
import os
import re
import struct
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.io.files import replace_durably
from objstore_site.home import database_path
from objstore_site.home.directory import Home

# In the home, until a recovery has dealt with the copy.
COPIED_FILE = "postgresql.copied"
_DAMAGE = re.compile(
    "could not locate (a valid|required) checkpoint|could not find the database system"
    "|incorrect checksum in control file|invalid page in block|page verification failed"
    "|is not a valid data directory|WAL contains references to invalid pages"
    "|could not access status of transaction|xlog flush request|contains invalid data"
    "|contains incorrect checksum|has wrong magic|could not find redo location"
    r"|could not read (file|block) .*: read (only )?\d+ of"
    r'|could not open file "(base|global)/[^"]*": No such file|subdirectory "base/\d+" is missing'
)
_NOT_DAMAGE = re.compile("Permission denied|No space left|Read-only file|Too many open|quota")
_AT_FDCWD, _STATX_BTIME, _BTIME_OFFSET = -100, 0x800, 80
# PostgreSQL creates its pid file within this time of the start that the file records.
_START_S = 2


def shows_damage(message: str) -> bool:
    """Whether an error of PostgreSQL means that its files are damaged or incomplete."""
    return bool(_DAMAGE.search(message)) and not _NOT_DAMAGE.search(message)


def is_incomplete(data: Path) -> bool:
    """Whether the directory has part of a database, with which no server can start."""
    return (data / "base").is_dir() and not (data / "PG_VERSION").exists()


def note_if_copied(home: Home) -> bool:
    """Whether the files were copied from a server that had not stopped, and so may not agree.

    The answer is recorded, because starting the server removes the evidence.
    """
    pid_file, marker = home.database / "postmaster.pid", home.path / COPIED_FILE
    try:
        started = int(pid_file.read_bytes().splitlines()[2])
    except (OSError, ValueError, IndexError):
        return marker.exists()
    if min(map(_created, (pid_file, home.database / "global/pg_control"))) > started + _START_S:
        replace_durably(marker, "")
    return marker.exists()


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
    result, statx = ctypes.create_string_buffer(256), getattr(ctypes.CDLL(None), "statx", None)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, result):
        return 0
    is_known = struct.unpack_from("I", result)[0] & _STATX_BTIME
    return int(struct.unpack_from("q", result, _BTIME_OFFSET)[0]) if is_known else 0
