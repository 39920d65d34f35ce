"""Which directories are the drives of this home's nodes.

Paths given to `objstore run` belong to one node and are remembered in `drives.json`. Without any,
the home holds `cluster.nodes` nodes of `cluster.drives` directories each, or one drive if it is
marked so.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from itertools import permutations
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_site.home import location
from storage_nodes.node import added_drives, named_drives, one_drive
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import probe, volume

remember_drives = named_drives.write


def remembered_drives(home: Path) -> list[Path]:
    """The paths of the last start that named any. `location.json` stands in for a damaged list."""
    try:
        return named_drives.read(home)
    except ConfigurationError:
        recorded = location.read(home)
        if recorded and recorded.named_drives() and named_drives.is_damaged(home):
            return list(recorded.named_drives())
        raise


def node_count(config: Config) -> int:
    """How many nodes this home runs."""
    has_one = remembered_drives(config.home) or one_drive.is_marked(config.home)
    return 1 if has_one else config.cluster.nodes


def node_drives(config: Config, number: int) -> list[Path]:
    """The drives of node `number`, counted from 1."""
    if number == 1 and (paths := remembered_drives(config.home)):
        return paths
    if number == 1 and one_drive.is_marked(config.home):
        return [one_drive.drive_path(config.home), *one_drive.extra_paths(config.home)]
    directory = config.home / "drives" / f"node-{number}"
    return [directory / f"drive-{index}" for index in range(1, config.cluster.drives + 1)]


def all_drives(home: Path, given: Sequence[Path] = ()) -> list[Path]:
    """The given or remembered paths, or else those in the home, and the added ones."""
    paths = given or remembered_drives(home) or sorted(strict_paths.glob(home, "drives/*/*"))
    return list(dict.fromkeys([*paths, *added_drives.of_home(home)]))


def present_drives(config: Config, given: Sequence[Path] = ()) -> list[Path]:
    """The paths at which this store's drives respond."""
    paths = probe.responsive(all_drives(config.home, given))
    return location.formatted(paths, config.nodes.key_file)


def drive_paths(arguments: Sequence[str]) -> list[Path]:
    """The arguments as absolute paths, whatever those lead to."""
    if not all(argument.strip() for argument in arguments):
        raise ConfigurationError("A drive path is empty.")
    return [Path(os.path.abspath(os.path.expanduser(text.strip()))) for text in arguments]


def validate_drives(home: Path, arguments: Sequence[str]) -> list[Path]:
    """The arguments as absolute paths. Raises `ConfigurationError` without changing anything."""
    paths = drive_paths(arguments)
    remembered = remembered_drives(home)
    if (
        paths
        and not remembered
        and any(strict_paths.glob(home, f"drives/node-*/drive-*/{IDENTITY}"))
    ):
        raise ConfigurationError(
            f"This store keeps its drives in {home / 'drives'}. Start it without drive paths, or"
            " choose another --home for a new store."
        )
    failures = probe.failures(paths)
    responsive = [path for path in paths if path not in failures]
    is_store = any(os.path.exists(path / IDENTITY) for path in responsive)
    for path, why in failures.items():
        # Without its home, or at new mount points, a store cannot know a failed drive by its path.
        if path not in remembered and (not is_store or 0 < len(remembered) < len(paths)):
            raise ConfigurationError(f"{path} cannot be a drive: {why}.")
    resolved = [(path, Path(os.path.realpath(path))) for path in responsive]
    for (first, inner), (second, outer) in permutations(resolved, 2):
        if inner.is_relative_to(outer):
            raise ConfigurationError(f"The drives {first} and {second} overlap.")
    for path, target in resolved:
        if home.resolve().is_relative_to(target):
            raise ConfigurationError(f"The drive {path} contains the home; choose another --home.")
        # A known drive that has failed must not keep the others from starting.
        if path not in remembered:
            _require_empty_or_formatted(path)
    return paths


def _require_empty_or_formatted(path: Path) -> None:
    try:
        names = volume.entries(path)
    except FileNotFoundError:
        return
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be a drive: {error.strerror}.") from None
    # An interrupted first start leaves the identity file under a longer, temporary name.
    if names and not any(IDENTITY in name for name in names):
        raise ConfigurationError(f"{path} is not empty. A new drive needs an empty directory.")
