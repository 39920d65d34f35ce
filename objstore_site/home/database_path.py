"""Where the data directory is when a home's `postgresql` is a symbolic link or a mount point.

A data directory is replaced by renaming, which would lose a link and fails on a mount point. So a
link is followed, and a mounted file system holds the data directory as `data`.
"""

from __future__ import annotations

import errno
import os
import shutil
from pathlib import Path

from objstore_core.base.io import linux, strict_paths
from objstore_core.base.io.files import sync_directory as sync_directory
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import mounts

_NESTED, _MARK = "data", "PG_VERSION"


def locate(entry: Path) -> Path:
    """The data directory for the home's `entry`. A database directly on a mount point stays."""
    place = _followed(entry)
    if os.path.exists(place / _MARK):
        return place
    if os.path.isdir(place / _NESTED) or (_is_mount(place) and not _lists_database(place)):
        return place / _NESTED
    return place


def _lists_database(directory: Path) -> bool:
    """A listing shows a database even if the inodes of its files cannot be read."""
    try:
        return _MARK in os.listdir(directory)
    except OSError as error:
        return isinstance(error, PermissionError)  # a database's directory is private


def is_on_mount_point(entry: Path) -> bool:
    """Whether a database lies directly on a mount point."""
    return strict_paths.exists(entry / _MARK) and _is_mount(entry)


def make_renamable(entry: Path) -> None:
    """Move a stopped database that lies directly on a mount point into `data` there."""
    if not is_on_mount_point(entry):
        return
    place = _followed(entry)
    nested, owner = place / _NESTED, (place / _MARK).stat()
    nested.mkdir(mode=0o700, exist_ok=True)
    os.chown(nested, owner.st_uid, owner.st_gid)
    for name in set(os.listdir(place)) - {_NESTED, _MARK, "lost+found"}:
        (place / name).rename(nested / name)
    # Last, because it shows that the move is unfinished.
    sync_directory(nested)
    (place / _MARK).rename(nested / _MARK)
    sync_directory(place)


def finish_move(entry: Path) -> None:
    """Complete a `make_renamable` that was interrupted."""
    if strict_paths.is_dir(entry / _NESTED):
        make_renamable(entry)


def refuse_broken_link(entry: Path, *, may_create: bool = False) -> None:
    """With `may_create`, only the directory that holds the link's target must exist."""
    target = _followed(entry)
    if strict_paths.is_symlink(entry) and not strict_paths.is_dir(
        target.parent if may_create else target
    ):
        raise Complaint(
            f"{entry} is a link to {target}, which does not exist. Mount that disk, or create the"
            " directory."
        )


def has_files(data: Path) -> bool:
    return strict_paths.is_dir(data) and any(data.iterdir())


def exchange(one: Path, other: Path) -> None:
    """Swap two directories of one file system. The caller holds the home's lock.

    Where that is not atomic, as on NFS and FUSE, `finish_exchange` completes it after a crash.
    """
    try:
        linux.exchange(one, other)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP):
            raise
        _exchange_in_steps(one, other)
    sync_directory(other.parent)


def finish_exchange(entry: Path) -> None:
    """Complete or undo an interrupted `exchange`. The caller holds the home's lock."""
    data = locate(entry)
    try:
        if not strict_paths.is_dir(incoming := _incoming(data)):
            return
    except PermissionError:
        raise
    except OSError as error:
        raise Complaint(
            f"The disk of {entry} cannot be read: {error.strerror}. Check it or, if it is lost"
            " or no longer used, unmount it or remove the link to it."
        ) from None
    if strict_paths.exists(data / _MARK):
        shutil.rmtree(incoming)  # it never replaced the database, and would become outdated
    else:
        incoming.rename(data)
    sync_directory(data.parent)


def _exchange_in_steps(one: Path, other: Path) -> None:
    incoming = _incoming(other)
    one.rename(incoming)
    sync_directory(other.parent)
    try:
        other.rename(one)
    except OSError:
        incoming.rename(one)
        raise
    incoming.rename(other)


def _incoming(data: Path) -> Path:
    return data.with_name(f".{data.name}.incoming")


def _followed(entry: Path) -> Path:
    return Path(os.path.realpath(entry)) if os.path.islink(entry) else entry


def _is_mount(path: Path) -> bool:
    """Unlike `Path.is_mount`, this finds a bind mount within one file system."""
    try:
        return Path(os.path.realpath(path)) in (one.point for one in mounts.table())
    except OSError:
        return os.path.ismount(path)
