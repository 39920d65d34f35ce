"""`on-drives.json`: the derived key that encrypts the drives' copies. See docs/formats/keys.md."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.io.damaged_files import json_object, read_text
from objstore_core.base.io.files import replace_durably
from objstore_site.home import credentials
from objstore_site.home.directory import Home
from objstore_site.keys.export_format import DerivedKey

_FILE, _VERSION = "on-drives.json", 2


def path(config: Config) -> Path:
    """It opens the master key, so it lies beside that unless that directory is read-only."""
    beside = config.crypto.master_key_file.resolve().parent
    return (beside if os.access(beside, os.W_OK) else (config.home / "keys").resolve()) / _FILE


def all_paths(config: Config) -> list[Path]:
    """`path`, followed by the places where the file may be left from before the key moved."""
    former = (config.crypto.master_key_file.parent, config.home / "keys")
    return list(dict.fromkeys([path(config), *(one.resolve() / _FILE for one in former)]))


def read(file: Path) -> tuple[DerivedKey | None, str]:
    """The key, unless it is missing or damaged, and the `stamp` at which it was last derived."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        stored = json_object(read_text(file))
        salt, key = bytes.fromhex(stored["salt"]), bytes.fromhex(stored["key"])
        if (len(salt), len(key)) == (16, 32):
            return DerivedKey(salt, key), str(stored.get("stamp", ""))
    return None, ""


def write(file: Path, known: DerivedKey, stamp: str) -> None:
    """Replace the file if that changes it."""
    stored = {"version": _VERSION, "salt": known.salt.hex(), "key": known.key.hex(), "stamp": stamp}
    if json_object(read_text(file)) != stored:
        replace_durably(file, json.dumps(stored) + "\n")


def upgrade(config: Config) -> None:
    """Version 1 had a fast hash of the secret, with which guesses could bypass scrypt."""
    for file in all_paths(config):
        known, stamp = read(file)
        if known is not None:
            with suppress(OSError):
                write(file, known, stamp)


def stamp_of(config: Config, secret: str) -> str:
    """Changes whenever the secret does, but reveals nothing of it. Empty if no file holds it."""
    file = config.crypto.keys_passphrase_file or Home(config.home).credentials
    with suppress(OSError):
        if config.crypto.keys_passphrase_file or credentials.read(file).get("secret_key") == secret:
            found = file.stat()
            return f"{found.st_ino}:{found.st_ctime_ns}"
    return ""
