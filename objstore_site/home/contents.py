"""What a data directory holds beside the store: future buckets, and other programs' files."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from itertools import islice
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.names import RESERVED_BUCKETS, is_bucket_name
from objstore_site.home import location, record
from objstore_site.system.complaint import Complaint
from storage_nodes.node import added_drives, one_drive
from storage_nodes.node.identity import IDENTITY

# With several data directories, these are made in them.
HOME, DRIVE = "objstore-home", "objstore-drive"
# On each drive, if the store keeps its keys there.
KEYS_FILE = "objstore.keys"
_HOME_ENTRIES = (
    "run", "logs", "keys", "drives", "nodes", "tmp", "ha", "etcd", "etcd.*", "leases",
    "leases.*", "witness", "postgresql", "postgresql.*", "backup-scratch-*", "failpoints*",
    "credentials.json*", "drives.json", "backup-*destination.json", record.FILE, "location.json",
    "copy-of", "notification-addresses.json", one_drive.FILE, added_drives.NOT_COPIED,
    "minio-state", "minio-variables.json",
)  # fmt: skip
_SIGNS_OF_A_HOME = (record.FILE, "run/runner.lock")
_SIGNS_OF_A_STORE = ("keys/node.key", "keys/host.json", f"{location.INNER_DRIVE}/{IDENTITY}")
_LITTER = (
    ".*", "lost+found", "@*", "#*", "$RECYCLE.BIN", "System Volume Information", "Thumbs.db",
    "desktop.ini",
)  # fmt: skip
_MAX_VISITED = 100


def is_home(directory: Path) -> bool:
    """Whether a store has been started or prepared in the directory."""
    if any(os.path.exists(directory / sign) for sign in _SIGNS_OF_A_HOME) or holds_store(directory):
        return True
    return any(
        all(os.path.exists(directory / name) for name in ("run", *others))
        for others in (("logs", "keys"), ("postgresql/PG_VERSION",), ("credentials.json",))
    )


def holds_store(directory: Path) -> bool:
    """Whether it is a home with a store's keys or drives, and not just a failed first start's."""
    try:
        return any(any(strict_paths.glob(directory, sign)) for sign in _SIGNS_OF_A_STORE)
    except OSError:
        return False


def is_litter(name: str) -> bool:
    """Whether a file system, a NAS or a desktop leaves entries of this name."""
    return _matches(name, _LITTER)


def home_entries(home: Path) -> list[Path]:
    """The entries with a name that the store uses."""
    return [entry for entry in _entries(home) if _matches(entry.name, _HOME_ENTRIES)]


def refuse_name_clashes(new_home: Path) -> None:
    """The store overwrites and deletes files under its own names, so those must be unused."""
    for entry in home_entries(new_home):
        if not _is_empty_directory(entry):
            raise Complaint(
                f"{entry} is not empty, and a new store needs that name for itself. Move it away,"
                " or name another directory."
            )


def find_minio_data(directory: Path) -> Path | None:
    """A subdirectory with MinIO's objects or a drive of MinIO. Each is only sampled."""
    for entry in _entries(directory):
        for _, directories, files in islice(os.walk(entry), _MAX_VISITED):
            if ".minio.sys" in directories or "xl.meta" in files or "xl.json" in files:
                return entry
    return None


def survey(
    directories: Sequence[Path], home: Path, drives: Sequence[Path] = ()
) -> tuple[list[str], list[Path]]:
    """The names that become buckets, and the subdirectories that do not."""
    buckets, skipped = set(), []
    for entry in _subdirectories(directories, home):
        if any(entry.parent == drive or drive.is_relative_to(entry) for drive in drives):
            continue
        is_valid = is_bucket_name(entry.name) and entry.name not in RESERVED_BUCKETS
        if is_valid and _is_empty_directory(entry):
            buckets.add(entry.name)
        else:
            skipped.append(entry)
    return sorted(buckets), skipped


def _subdirectories(directories: Sequence[Path], home: Path) -> Iterator[Path]:
    ours = home_entries(home)
    if not is_home(home):
        ours = [entry for entry in ours if strict_paths.is_symlink(entry) or entry.is_mount()]
    for directory in directories:
        for entry in _entries(directory):
            if os.path.isdir(entry) and entry not in ours and not home.is_relative_to(entry):
                yield entry


def _is_empty_directory(path: Path) -> bool:
    """Placeholders such as `.gitkeep`, and empty subdirectories, do not count."""
    errors: list[OSError] = []
    for visited, (_, directories, files) in enumerate(os.walk(path, onerror=errors.append)):
        if visited == _MAX_VISITED or not all(_matches(name, _LITTER) for name in files):
            return False
        directories[:] = [name for name in directories if not _matches(name, _LITTER)]
    return not errors


def _entries(directory: Path) -> list[Path]:
    try:
        names = sorted(os.listdir(directory))
    except OSError:  # it is new, or a failed drive, which must not keep the others from starting
        return []
    return [directory / name for name in names if not _matches(name, (*_LITTER, HOME, DRIVE))]


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)
