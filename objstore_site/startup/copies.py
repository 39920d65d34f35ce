"""Finds out whether a store was copied or moved, and keeps a copy's commands off the original."""

from __future__ import annotations

import errno
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.namespace import JOINED_FILE
from objstore_site import locks
from objstore_site.home import database_path, location
from objstore_site.home.drives import all_drives, remembered_drives
from objstore_site.startup import refusals
from objstore_site.startup.facts import CopyFacts
from storage_nodes.node import added_drives
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import probe
from storage_nodes.volumes.mounts import Position

_DATA_DIRECTORY = re.compile(r'"-D" "(.+?)/postgresql(/data)?"')


@dataclass(frozen=True)
class Relocation:
    """A home that was at `former`. `drives` maps each recorded drive path to the one to use."""

    former: Path
    is_copy: bool
    drives: dict[Path, Path]
    # Drives that stayed in place, and that an original on an unmounted disk may still need.
    disputed: tuple[Path, ...] = ()


def find(home: Path, given: Sequence[Path] = ()) -> Relocation | None:
    """None if the home is where it last ran. `given` may name copies of its drives."""
    former, real = _former_home(home), Path(os.path.realpath(home))
    if former is None or former == real:
        return None
    # Another user's home cannot be listed, but its files can be looked for.
    is_responsive = probe.errors([former]).get(former) in (None, errno.EACCES)
    if is_responsive and _same(former, home):
        return None
    beside = _new_paths(home, former, given)
    candidates = probe.responsive([*beside, *beside.values()])
    present = location.formatted(candidates, home / "keys" / "node.key")
    came_along = [
        old
        for old, new in beside.items()
        if new in present and not (old in present and _same(old, new))
    ]
    is_copy = any(old in present for old in came_along)
    is_copy = is_copy or (is_responsive and _is_same_store(former, home))
    follows = [old for old in beside if came_along and (is_copy or old not in present)]
    drives = {old: beside[old] for old in follows}
    is_doubtful = not is_copy and _may_have_original(home, is_responsive=is_responsive)
    stayed = [old for old in beside if drives.get(old, old) == old and old not in given]
    if is_copy or is_doubtful:
        # Otherwise, this home would take such a drive, or its replacement, when it is mounted.
        recorded = location.read(home)
        for old in beside:
            is_originals = old in stayed and (recorded is None or str(old) in recorded.drives)
            has_others = came_along or old in added_drives.of_home(home)
            if is_originals and has_others and old not in present:
                drives[old] = stand_in_path(home, old)
    disputed = tuple(old for old in stayed if is_doubtful and old in present)
    return Relocation(former, is_copy, drives, disputed)


def stand_in_path(home: Path, originals: Path) -> Path:
    """Where a copy expects a drive that was not copied with it."""
    return Path(os.path.realpath(home), added_drives.NOT_COPIED, *originals.parts[1:])


def _new_paths(home: Path, former: Path, given: Sequence[Path]) -> dict[Path, Path]:
    """Where each drive is if it came along with the home."""
    recorded, real = location.read(home), Path(os.path.realpath(home))
    positions = recorded.drives if recorded else {}
    beside = {}
    for path in (*remembered_drives(home), *added_drives.of_home(home)):
        was = positions[str(path)].path if str(path) in positions else path
        moved = Path(os.path.normpath(real / os.path.relpath(was, former)))
        # A start that failed midway has left paths that are already the new ones.
        beside[path] = path if recorded and str(path) not in positions else moved
    named = {location.drive_of(path): path for path in probe.responsive(given)}
    for path in probe.responsive(beside if named else ()):
        if (identity := location.drive_of(path)) and identity in named:
            beside[path] = named[identity]
    return beside


def _may_have_original(home: Path, *, is_responsive: bool) -> bool:
    """Whether the former home's disk is away, and this is not that disk at a new mount point."""
    if (recorded := location.read(home)) is None:
        return False
    was, now = recorded.home, Position.of(home)
    if was.file_system and (was.file_system, was.inner) == (now.file_system, now.inner):
        return False
    return not is_responsive or was.is_unmounted()


def describe(config: Config, found: Relocation | None) -> CopyFacts | None:
    """What a copied home shares with the original; None for any other home."""
    if found is None or not found.is_copy:
        return None
    home, recorded = config.home, location.read(config.home)
    ours, theirs = (database_path.locate(one / "postgresql") for one in (home, found.former))
    shares_files = _same(ours / "global/pg_control", theirs / "global/pg_control")
    if locks.has_runner(home):  # the rest was checked before it was locked
        return CopyFacts(original=found.former, shares_database_files=shares_files)
    given = {location.server_id(url) for url in (config.database.url, config.redis.url) if url}
    signs = (home / "keys" / "host.json", home / "run" / JOINED_FILE)
    return CopyFacts(
        original=found.former,
        shares_database_files=shares_files,
        shares_membership=any(map(strict_paths.may_exist, signs)),
        shares_servers=bool(recorded and given & {recorded.database_server, recorded.redis_server}),
    )


def of_drives(home: Path, present: Sequence[Path]) -> CopyFacts | None:
    """A new home on copies of the drives is a copy too."""
    if location.read(home) is not None or (recorded := location.newest(present)) is None:
        return None
    cluster = location.cluster_of(present[0] / IDENTITY)
    for path in probe.responsive(map(Path, recorded.drives)):
        is_other = not any(_same(path, own) for own in present)
        is_added = any(str(path) in paths for paths in recorded.added_drives.values())
        # An added drive may stay where it is while the others move.
        is_evidence = not is_added or location.drive_of(path) in map(location.drive_of, present)
        if is_other and is_evidence and location.cluster_of(path / IDENTITY) == cluster:
            return CopyFacts(original=Path(recorded.home.path))
    return None


def other_homes(home: Path, present: Sequence[Path], found: Relocation | None) -> dict[Path, Path]:
    """Those of the drives that another home uses, each with that home."""
    owners = [found.former] if found and found.is_copy else []
    owners += [Path(one.home.path) for one in map(location.read, present) if one]
    shared: dict[Path, Path] = {}
    for owner in probe.responsive(set(owners) - {Path(os.path.realpath(home))}):
        # A home whose disk has turned read-only cannot run, and may be replaced by a new one.
        if not _same(owner, home) and (found or os.access(owner, os.W_OK)):
            for other in probe.responsive(all_drives(owner)):
                shared |= {one: owner for one in present if _is_same_drive(one, other)}
    return shared


def own_drives(home: Path, paths: Sequence[Path], *, are_recorded: bool = False) -> list[Path]:
    """The paths, with recorded ones following the home. Refuses the drives of another home."""
    found = find(home)
    if found and are_recorded:
        paths = [found.drives.get(path, path) for path in paths]
        if found.disputed:
            remedy = "name each drive with --drive"
            refusal = refusals.of_disputed_drive(home, found.disputed[0], found.former, remedy)
            raise ConfigurationError(refusal.message)
    present = location.formatted(probe.responsive(paths))
    for path, owner in other_homes(home, present, found).items():
        raise ConfigurationError(refusals.of_shared_drive(home, path, owner).message)
    return list(paths)


def refuse_original_drives(home: Path, paths: Sequence[Path]) -> None:
    """For a command that was given drive paths. A new home may still recover any drives."""
    if find(home) is not None:
        own_drives(home, paths)


def refuse_shared_servers(config: Config) -> None:
    """Raises `ConfigurationError` if this is a copy that would use the original's servers."""
    for refusal in refusals.of_copy(config.home, describe(config, find(config.home))):
        raise ConfigurationError(refusal.message)


def _former_home(home: Path) -> Path | None:
    if recorded := location.read(home):
        return Path(recorded.home.path)
    # Releases up to 0.4.0 kept no record, but their PostgreSQL did.
    with suppress(OSError, ValueError):
        options = (database_path.locate(home / "postgresql") / "postmaster.opts").read_text()
        if match := _DATA_DIRECTORY.search(options):
            return Path(match[1])
    return None


def _is_same_store(other: Path, home: Path) -> bool:
    ours, theirs = (location.cluster_of(one / "keys" / "node.key") for one in (home, other))
    return ours == theirs if ours and theirs else os.path.exists(other / location.FILE)


def _is_same_drive(one: Path, other: Path) -> bool:
    return _same(one, other) or _same(one / IDENTITY, other / IDENTITY)


def _same(one: Path, other: Path) -> bool:
    try:
        return one.samefile(other)
    except OSError:
        return False
