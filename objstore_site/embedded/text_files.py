"""Renews the text files of a data directory that are damaged. An operator's typo is not damage."""

from __future__ import annotations

import errno
import re
from collections.abc import Iterator
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably

_RULES = "pg_hba.conf"
# The store passes its own settings on the command line.
_DEFAULTS = {
    "postgresql.conf": b"",
    "postgresql.auto.conf": b"",
    "pg_ident.conf": b"",
    _RULES: b"local all all trust\nlocal replication all trust\n",
}
_CONTROL_BYTE = re.compile(rb"[\x00-\x08\x0e-\x1f]")
_VERSION = re.compile(rb"[1-9]\d\n?")
_RULE = re.compile(rb"^\s*[^#\s]", re.MULTILINE)


def renew(data: Path) -> Iterator[Path]:
    """Yields each file that it has renewed. The former one stays, as `NAME.damaged`."""
    if not strict_paths.exists(data / "PG_VERSION") or not strict_paths.is_dir(data / "base"):
        return
    if not _VERSION.fullmatch(_read(data / "PG_VERSION") or b""):
        copies = {_read(file) or b"" for file in strict_paths.glob(data, "base/*/PG_VERSION")}
        if len(copies) == 1 and _VERSION.fullmatch(version := copies.pop()):
            yield _replace(data / "PG_VERSION", version)
    for name, default in _DEFAULTS.items():
        text = _read(data / name)
        if (
            text is None
            or _CONTROL_BYTE.search(text)
            or (name == _RULES and not _RULE.search(text))
        ):
            yield _replace(data / name, default)


def _read(file: Path) -> bytes | None:
    try:
        return file.read_bytes()
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EIO):
            return None
        raise


def _replace(file: Path, content: bytes) -> Path:
    like = file.with_name("PG_VERSION").stat()
    if damaged := _read(file):  # a file that cannot be read would fail every backup
        replace_durably(file.with_name(f"{file.name}.damaged"), damaged, like=like)
    replace_durably(file, content, like=like)
    return file
