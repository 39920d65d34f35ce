"""`keys/retired-passwords.json`: fingerprints that show which of two passwords is the later one."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path

import msgspec

from objstore_core.base.io.files import replace_durably

_VERSION = 1


class _Record(msgspec.Struct):
    version: int
    fingerprints: frozenset[str]


def read(home: Path) -> frozenset[str]:
    """Empty if the file is missing or damaged. The next invitation then renews it."""
    try:
        found = msgspec.json.decode(_file(home).read_bytes(), type=_Record)
    except OSError, ValueError, msgspec.DecodeError:
        return frozenset()
    return found.fingerprints if found.version == _VERSION else frozenset()


def add(home: Path, fingerprints: Iterable[str]) -> None:
    """Record that rotations have replaced these passwords."""
    known = read(home)
    if (merged := known.union(fingerprints)) != known:
        record = {"version": _VERSION, "fingerprints": sorted(merged)}
        replace_durably(_file(home), json.dumps(record, indent=2) + "\n")


def _file(home: Path) -> Path:
    return home / "keys" / "retired-passwords.json"
