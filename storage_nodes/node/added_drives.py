"""The drives that were added to a running node, which it serves again after a restart."""

import json
import os
from pathlib import Path

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.io.files import replace_durably
from storage_nodes.node.identity import LOCATION

# In a copied home, it has the paths of the drives that were not copied along.
NOT_COPIED = "not-copied"
_FILE = "added-drives.json"
_VERSION = 1


def read(state: Path) -> list[Path]:
    """The paths recorded in a node's state directory."""
    try:
        stored = json.loads((state / _FILE).read_bytes())
        if stored["version"] != _VERSION:
            raise ValueError(f"version {stored['version']} is not supported")
        return [Path(path) for path in stored["drives"]]
    except FileNotFoundError:
        return []
    except (OSError, ValueError, KeyError, TypeError) as error:
        if is_damaged(state):
            text = damaged_files.read_text(state.parent.parent / LOCATION)
            if (by_node := damaged_files.json_object(text).get("added_drives")) is not None:
                return [Path(path) for path in by_node.get(state.name, ())]
        raise ConfigurationError(
            f"{state / _FILE} cannot be read ({error}). Delete it and add its drives again."
        ) from None


def is_damaged(state: Path) -> bool:
    """If so, `read` answers from the home's `location.json`."""
    return damaged_files.is_damaged_json(state / _FILE)


def of_home(home: Path) -> list[Path]:
    """The paths recorded by all nodes of a home."""
    return [path for state in states(home) for path in read(state)]


def states(home: Path) -> list[Path]:
    """The state directories of a home's nodes that have such a record."""
    return [file.parent for file in sorted(strict_paths.glob(home, f"nodes/*/{_FILE}"))]


def record(state: Path, path: Path) -> None:
    """Add a path durably."""
    replace(state, [*read(state), path])


def replace(state: Path, paths: list[Path]) -> None:
    """Record exactly these paths, durably."""
    drives = [str(one) for one in dict.fromkeys(paths)]
    replace_durably(state / _FILE, json.dumps({"version": _VERSION, "drives": drives}) + "\n")
    owner = state.stat()
    if os.geteuid() == 0 and (state / _FILE).stat().st_uid != owner.st_uid:
        # Root runs commands for a store that has given up root.
        os.chown(state / _FILE, owner.st_uid, owner.st_gid, follow_symlinks=False)
