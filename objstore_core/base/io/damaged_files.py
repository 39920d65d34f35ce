"""Reads small files that may be damaged, and replaces them without losing what they held."""

from __future__ import annotations

import errno
import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from objstore_core.base import clock
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably

# A bad sector or a failed checksum, as opposed to a wrong permission.
_NAMES = ("EIO", "EBADMSG", "EUCLEAN", "ENODATA")
READ_ERRORS = frozenset(getattr(errno, name, errno.EIO) for name in _NAMES)


def read_text(path: Path) -> str | None:
    """From the disk, not the cache. None if the file is missing, and "" if it is no readable text.

    An error that is not damage is raised.
    """
    try:
        with path.open("rb") as file:
            with suppress(OSError):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            text = file.read().decode()
    except FileNotFoundError, NotADirectoryError:
        return None
    except UnicodeDecodeError:
        return ""
    except OSError as error:
        if error.errno not in READ_ERRORS:
            raise
        return ""
    return "" if "\0" in text else text


def json_object(text: str | None) -> dict[str, Any]:
    """Empty unless the text is a JSON object."""
    try:
        found = json.loads(text or "")
    except ValueError:
        return {}
    return found if isinstance(found, dict) else {}


def is_damaged_json(path: Path) -> bool:
    """Whether the file exists and may be read, but holds no JSON object with content."""
    try:
        text = read_text(path)
    except OSError:
        return False
    return text is not None and not json_object(text)


def renew(path: Path, text: str, *, like: os.stat_result | None = None) -> None:
    """Write the file. Its predecessor, readable or not, stays as NAME.damaged-TIME."""
    path = path.resolve()
    if not strict_paths.exists(path):
        replace_durably(path, text, like=like)
        return
    like, suffix = path.stat(), f"{clock.now():%Y%m%dT%H%M%S}-{os.urandom(2).hex()}"
    kept = path.with_name(f"{path.name}.damaged-{suffix}")
    try:
        os.link(path, kept)  # so that readers never find the name missing
    except OSError:
        path.rename(kept)
    try:
        replace_durably(path, text, like=like)
    except OSError:
        with suppress(OSError):  # repeated attempts on a full disk must not pile up links
            if kept.samefile(path):
                kept.unlink()
        raise
