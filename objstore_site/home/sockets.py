"""Where a home's Unix sockets are: in `run/`, unless its path or its volume cannot hold them.

The holder of the home's lock chooses, and records another place in `run/socket-directory`. Other
processes read that, so they agree whatever their TMPDIR or user is.
"""

from __future__ import annotations

import hashlib
import os
import re
import stat
from pathlib import Path

from objstore_core.base.io.files import replace_durably
from objstore_site.system import temporary
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import volume

# A Unix socket's whole path must fit in 107 bytes; PostgreSQL's has the longest name.
LONGEST_SOCKET_DIRECTORY = 107 - len("/.s.PGSQL.5432")
# PostgreSQL and libpq split socket directories at commas, and lock files consist of lines.
_UNFIT = re.compile(r"[,\x00-\x1f]")
_RECORD = "run/socket-directory"


def directory(home: Path) -> Path:
    """The directory of the home's sockets."""
    recorded = _recorded(home)
    if recorded is None and _fits_in_run(home):
        return home / "run"
    return recorded if recorded and _owner(recorded) is not None else _temporary(home)


def choose(home: Path) -> None:
    """Decide where the sockets go. The caller holds the home's lock."""
    recorded = _recorded(home)
    if recorded and _owner(recorded) == os.geteuid():
        return  # the servers of a killed runner may still listen there
    is_supported = _fits_in_run(home) and volume.capabilities(home / "run").sockets
    if is_supported or (is_supported is None and recorded is None):
        (home / _RECORD).unlink(missing_ok=True)
    elif (place := _temporary(home)) != recorded:
        replace_durably(home / _RECORD, os.fsencode(place))


def _recorded(home: Path) -> Path | None:
    try:
        place = Path(os.fsdecode((home / _RECORD).read_bytes()))
    except OSError:  # there is none, or this process cannot use the home at all
        return None
    # A copy of a home has the record of the original.
    return place if place.name.endswith(_digest(home)) else None


def _owner(place: Path) -> int | None:
    """None if the directory is gone, or another user has taken its name since a reboot."""
    try:
        found = place.lstat()
    except OSError:
        return None
    is_genuine = stat.S_ISDIR(found.st_mode) and place.name.startswith(f"objstore-{found.st_uid}-")
    return found.st_uid if is_genuine else None


def _temporary(home: Path) -> Path:
    for parent in temporary.writable_directories():
        if _fits(parent / temporary.private_name(_digest(home))):
            place = temporary.private(_digest(home), parent)
            if volume.capabilities(place).sockets is not False:
                return place
    raise Complaint(f"{home} cannot hold Unix sockets. Set TMPDIR to a short, local directory.")


def _fits_in_run(home: Path) -> bool:
    is_short = len(str(home / "run/postgresql")) + 20 <= LONGEST_SOCKET_DIRECTORY
    return is_short and _fits(home / "run")


def _fits(place: Path) -> bool:
    longest = str(place / "postgresql")
    return len(os.fsencode(longest)) <= LONGEST_SOCKET_DIRECTORY and not _UNFIT.search(longest)


def _digest(home: Path) -> str:
    return hashlib.sha256(os.fsencode(os.path.realpath(home))).hexdigest()[:12]
