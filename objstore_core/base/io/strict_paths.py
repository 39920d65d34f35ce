"""Tests and listings of paths that tell a missing file from one that cannot be read.

pathlib's methods of the same names answer "not there" for every OSError, including a disk's I/O
error. A store that believed them would replace a key or remove a copy that still exists.
"""

import errno
import os
import stat
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

_MISSING = frozenset((errno.ENOENT, errno.ENOTDIR, errno.EBADF, errno.ELOOP))


def exists(path: Path) -> bool:
    return _mode(path) is not None


def may_exist(path: Path) -> bool:
    """False only if the path is known to be missing."""
    try:
        return exists(path)
    except OSError:
        return True


def is_dir(path: Path) -> bool:
    return stat.S_ISDIR(_mode(path) or 0)


def is_file(path: Path) -> bool:
    return stat.S_ISREG(_mode(path) or 0)


def is_symlink(path: Path) -> bool:
    return stat.S_ISLNK(_mode(path, follow_symlinks=False) or 0)


def glob(directory: Path, pattern: str) -> Iterator[Path]:
    """The paths that match, without `**`. A pattern that ends in a slash matches only directories.

    Directories that the user may not read, such as `lost+found`, are skipped.
    """
    name, slash, rest = pattern.partition("/")
    is_wildcard = any(character in name for character in "*?[")
    if is_wildcard:
        names = [entry.name for entry in _entries(directory) if fnmatchcase(entry.name, name)]
    else:
        names = [name]
    for path in map(directory.joinpath, names):
        if rest:
            yield from glob(path, rest)
            continue
        try:
            is_match = is_dir(path) if slash else is_wildcard or exists(path)
        except PermissionError:
            continue
        if is_match:
            yield path


def descendants(directory: Path) -> Iterator[Path]:
    """Everything below the directory, without following symbolic links. It skips as `glob` does."""
    entries = _entries(directory)
    yield from (directory / entry.name for entry in entries)
    for entry in entries:
        if entry.is_dir(follow_symlinks=False):
            yield from descendants(directory / entry.name)


def _entries(directory: Path) -> list[os.DirEntry[str]]:
    try:
        with os.scandir(directory) as entries:
            return list(entries)
    except OSError as error:
        if error.errno in _MISSING or isinstance(error, PermissionError):
            return []
        raise


def _mode(path: Path, *, follow_symlinks: bool = True) -> int | None:
    try:
        return path.stat(follow_symlinks=follow_symlinks).st_mode
    except OSError as error:
        if error.errno in _MISSING:
            return None
        raise
    except ValueError:  # no file can have this name
        return None
