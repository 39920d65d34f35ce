"""`location.json`: where a store's home, drives and servers were at its last start.

The home and each of its drives have a copy. See docs/formats/server-home.md.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from objstore_core.base.io import damaged_files
from objstore_core.base.io.files import replace_durably
from storage_nodes.node import spare_identity
from storage_nodes.node.identity import IDENTITY, LOCATION
from storage_nodes.volumes.mounts import Position

FILE = LOCATION
# The drives that a home keeps inside itself.
INNER_DRIVE = "drives/node-*/*-[0-9]*"
_VERSION = 2
_CREDENTIALS = re.compile(r"(?<=//)[^/]*@|\w*password\s*=\s*('[^']*'|[^&\s]*)")


@dataclass(frozen=True, kw_only=True)
class Location:
    """Of several copies, the one with the highest `generation` counts."""

    version: int = _VERSION
    generation: int = 0
    home: Position
    database: Position
    drives: dict[str, Position] = field(default_factory=dict)
    added_drives: dict[str, list[str]] = field(default_factory=dict)
    # The `server_id` of the operator's own servers; empty for embedded ones.
    database_server: str = ""
    redis_server: str = ""
    certificates: str = ""
    ignores_variables: bool = False
    has_other_hosts: bool = False
    keys_on_drives: bool | None = None

    def inner_drives(self) -> dict[Path, Path]:
        """The drives that the home had from its first start, each with its path within the home."""
        paths = (path for path in map(Path, self.drives) if path.match("drives/node-*/drive-*"))
        return {path: Path(*path.parts[-3:]) for path in paths}

    def outer_drives(self) -> list[Path]:
        """The drives that were named on the command line, or added outside the home."""
        return [path for path in map(Path, self.drives) if not path.match(INNER_DRIVE)]

    def named_drives(self) -> tuple[Path, ...]:
        """The drives that were named on the command line."""
        added = {Path(path) for paths in self.added_drives.values() for path in paths}
        outer = () if self.inner_drives() else self.outer_drives()
        return tuple(path for path in outer if path not in added)


def server_id(url: str) -> str:
    """Identifies a server's address, without giving a drive's thief a password to guess."""
    return url and hashlib.sha256(_CREDENTIALS.sub("", url).encode()).hexdigest()[:16]


def read(directory: Path) -> Location | None:
    """The file of a home or a drive; None if it is missing, damaged or of a later version."""
    try:
        stored = damaged_files.json_object(damaged_files.read_text(directory / FILE))
        stored |= {name: Position(**stored[name]) for name in ("home", "database")}
        stored["drives"] = {path: Position(**one) for path, one in stored["drives"].items()}
        return Location(**stored) if stored["version"] in (1, _VERSION) else None
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return None


def newest(directories: Iterable[Path]) -> Location | None:
    """The latest record in these homes and drives, which must be responsive."""
    return max(filter(None, map(read, directories)), key=lambda one: one.generation, default=None)


def write(home: Path, drives: Sequence[Path], current: Location) -> None:
    """Update the copies that differ. A full or read-only disk keeps its old one."""
    if last := newest([home, *drives]):
        is_same = replace(current, generation=last.generation) == last
        current = last if is_same else replace(current, generation=last.generation + 1)
    for directory in (home, *drives):
        if read(directory) != current:
            with suppress(OSError):
                replace_durably(directory / FILE, json.dumps(asdict(current)) + "\n")


def cluster_of(file: Path) -> str | None:
    """The store that a node key or a drive's identity file belongs to."""
    return _field(file, "cluster")


def drive_of(path: Path) -> str | None:
    """The UUID of the drive at a responsive path."""
    return _field(path / IDENTITY, "drive")


def _field(file: Path, name: str) -> str | None:
    spare = spare_identity.replacement(file.parent) if file.name == IDENTITY else None
    try:
        return str(json.loads(spare or file.read_bytes())[name])
    except OSError, ValueError, KeyError, TypeError:
        return None


def formatted(paths: Iterable[Path], node_key_file: Path | None = None) -> list[Path]:
    """The responsive paths that hold a drive; only this store's, if it has a node key."""
    if own := node_key_file and cluster_of(node_key_file):
        return [path for path in paths if cluster_of(path / IDENTITY) == own]
    return [path for path in paths if os.path.exists(path / IDENTITY) or drive_of(path)]
