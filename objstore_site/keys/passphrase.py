"""Reads the passphrase of an export: from a file, from standard input or at a prompt."""

from __future__ import annotations

import getpass
import sys
from pathlib import Path

from objstore_core.base.errors import InvalidArgument

MIN_LENGTH = 12
_MAX_BYTES = 4096


def read(file: Path | None, *, is_new: bool) -> str:
    """The first line, without its line end. A new passphrase is typed twice."""
    if file is not None and str(file) != "-":
        try:
            with file.open("rb") as source:
                passphrase = _decode(source.readline(_MAX_BYTES + 1))
        except OSError as error:
            raise InvalidArgument(f"{file} cannot be read: {error.strerror}.") from None
    elif sys.stdin.isatty():
        passphrase = _prompt("Passphrase: ")
        if is_new and passphrase != _prompt("Repeat the passphrase: "):
            raise InvalidArgument("The passphrases differ.")
    else:
        passphrase = _decode(sys.stdin.buffer.readline(_MAX_BYTES + 1))
    if not passphrase:
        raise InvalidArgument("Give a passphrase on standard input or with --passphrase-file.")
    if is_new and len(passphrase) < MIN_LENGTH:
        raise InvalidArgument(f"The passphrase needs at least {MIN_LENGTH} characters.")
    return passphrase


def _prompt(text: str) -> str:
    try:
        return getpass.getpass(text)
    except EOFError:
        return ""
    except KeyboardInterrupt:
        raise InvalidArgument("Interrupted.") from None


def _decode(line: bytes) -> str:
    if len(line) > _MAX_BYTES:
        raise InvalidArgument(f"The passphrase is longer than {_MAX_BYTES} bytes.")
    try:
        return line.decode("utf-8-sig").rstrip("\r\n")
    except UnicodeDecodeError:
        raise InvalidArgument("The passphrase is not valid UTF-8.") from None
