"""Sealed messages that a node hands out once, to the host that joins with their token."""

import secrets
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.errors import CapabilityRefused
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import create_durably
from objstore_core.base.names import is_hex

LIFETIME_S = 1800
FOLDER = "invitations"


def leave(state: Path, name: str, sealed: str) -> None:
    """Store one in a node's state directory, and delete those that have expired."""
    folder = state / FOLDER
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for file in folder.iterdir():
        with suppress(FileNotFoundError):
            if _has_expired(file):
                file.unlink()
    create_durably(folder / name, sealed)


def take(state: Path, name: str, key_files: Iterable[Path] = ()) -> str:
    """Of concurrent callers, the one whose rename succeeds gets it.

    An invitation holds a copy of the key files, so it expires when one of them changes.
    """
    if is_hex(name, 64):
        with suppress(FileNotFoundError):
            file = (state / FOLDER / name).rename(state / FOLDER / secrets.token_hex(8))
            written = file.stat().st_mtime
            is_stale = any(
                strict_paths.exists(key) and key.stat().st_mtime > written for key in key_files
            )
            sealed = "" if is_stale or _has_expired(file) else file.read_text()
            file.unlink()
            if sealed:
                return sealed
    raise CapabilityRefused("The token is unknown, used or expired.")


def _has_expired(file: Path) -> bool:
    return clock.timestamp() - file.stat().st_mtime > LIFETIME_S
