"""`drives.json`: the drive paths that were named when a home was started."""

import json
from collections.abc import Sequence
from pathlib import Path

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import damaged_files
from objstore_core.base.io.files import replace_durably

_FILE = "drives.json"
_VERSION = 1


def read(home: Path) -> list[Path]:
    """The paths of the last start that named any; empty if none did."""
    file = home / _FILE
    try:
        stored = json.loads(file.read_bytes())
        if stored["version"] != _VERSION:
            raise ValueError(f"version {stored['version']} is not supported")
        return [Path(path) for path in stored["drives"]]
    except FileNotFoundError, NotADirectoryError:
        return []
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ConfigurationError(
            f"{file} cannot be read ({error}). Delete it and name all drive paths again."
        ) from None


def is_damaged(home: Path) -> bool:
    """A file that is missing, or of a later version, is not damaged."""
    return damaged_files.is_damaged_json(home / _FILE)


def write(home: Path, paths: Sequence[Path]) -> None:
    """Store the paths durably for later starts."""
    stored = {"version": _VERSION, "drives": [str(path) for path in paths]}
    replace_durably(home / _FILE, json.dumps(stored, indent=2) + "\n")
