"""Leads from any drive in the directories of `objstore server` to its store.

`objstore drive add` and `objstore run` make a directory itself the drive, and a store that began in
one directory has its home there. Neither looks like what `objstore server` lays out.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_site.home import contents, location
from objstore_site.home.location import Location
from objstore_site.startup.drive_survey import takes_further_drives
from objstore_site.system.complaint import Complaint
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import mounts, probe

_MAX_DEPTH, _MAX_SEARCHED = 3, 200


def drives_in(directory: Path, homes: Sequence[Path]) -> list[Path]:
    """The drives that a responsive directory is or holds, apart from those inside a home.

    One further down is left out if it is a backup, or a neighbour's with a home other than `homes`.
    """
    if usual := location.formatted([directory / contents.DRIVE, directory]):
        return usual[:1]
    if contents.is_home(directory):
        return []
    return [
        path
        for path in search(directory)
        if (recorded := location.read(path))
        and not _has_other_home(path, recorded, homes)
        and _is_original(path, recorded)
    ]


def record_of_grown_home(directories: Sequence[Path], usable: Sequence[Path]) -> Location | None:
    """The record of a home among the directories, if the others have or can get its drives."""
    for home in filter(contents.holds_store, usable if len(directories) > 1 else ()):
        inner = probe.responsive(strict_paths.glob(home, location.INNER_DRIVE))
        if recorded := location.newest([home, *inner]):
            expected = {former_drive(one, recorded) for one in directories if one != home}
            if expected <= set(recorded.outer_drives()) or takes_further_drives(home):
                return recorded
    return None


def refuse_system_disk(home: Path, directories: Sequence[Path], recorded: Location) -> None:
    """Under a new path, only this shows that the home's disk is not mounted."""
    before, now = recorded.home, mounts.Position.of(home)
    had_own_disk = before.mount != "/" and not before.is_on_system_disk
    is_new = now.path != before.path and not contents.holds_store(home)
    if is_new and had_own_disk and now.is_on_system_disk:
        raise Complaint(
            f"The store's home had a disk of its own, but {home} is on the system disk, so nothing"
            " was changed. Mount that disk or an empty one there. To rebuild the home on the system"
            f" disk, run {_command(home, [one for one in directories if one != home])}."
        )


def former_drive(directory: Path, recorded: Location | None) -> Path:
    """Where the drive of a directory that now has none belongs."""
    paths = recorded.outer_drives() if recorded else ()
    inside = (path for path in paths if path.is_relative_to(directory))
    return next(inside, directory / contents.DRIVE)


def home_among(others: Sequence[Path], recorded: Location | None) -> Path | None:
    """The one of these directories without a drive that is the home itself, or takes its place."""
    for directory in others:
        was_home = recorded is not None and recorded.home.path == os.path.realpath(directory)
        if was_home or contents.holds_store(directory):
            return directory
    if recorded is None or not recorded.inner_drives():
        return None
    for directory in others:
        if former_drive(directory, recorded) not in recorded.outer_drives():
            if not contents.is_home(directory):
                contents.refuse_name_clashes(directory)
            return directory
    return None


def without_home(
    directories: Sequence[Path], drives: Sequence[Path], recorded: Location | None
) -> Complaint:
    """The refusal for drives whose home is not among the directories, with the ways to go on."""
    beside = drives[0] if drives else directories[0] / contents.DRIVE
    name = f"{beside.name}-home" if beside in directories else contents.HOME
    anew = _command(beside.with_name(name), directories)
    usual = "Mount the missing directory and name it too, or name the home with --home."
    if recorded and set(drives) <= set(recorded.outer_drives()):
        every = [
            path.parent if path.name == contents.DRIVE else path for path in recorded.outer_drives()
        ]
        command = _command(Path(recorded.home.path), every)
        usual = f"Run {command}. If the home's disk is missing, first mount it or an empty one."
    has_keys = any(os.path.exists(drive / contents.KEYS_FILE) for drive in drives)
    rebuilt = f" A lost home can also be rebuilt on any local disk, as in {anew}."
    return Complaint(
        f"The drive {beside} belongs to a store whose home is not here."
        f" {usual}{rebuilt if has_keys else ''}"
    )


def search(directory: Path) -> list[Path]:
    """Any drives near the top of a directory. Other mounts are skipped, because they may hang."""
    points = {mount.point for mount in mounts.table()}
    real, waiting, found = Path(os.path.realpath(directory)), [Path()], []
    for place in islice(waiting, _MAX_SEARCHED):
        if location.formatted([directory / place]):
            found.append(directory / place)
        elif len(place.parts) < _MAX_DEPTH and not contents.is_home(directory / place):
            with suppress(OSError), os.scandir(directory / place) as entries:
                waiting += sorted(
                    place / entry.name
                    for entry in islice(entries, _MAX_SEARCHED)
                    if real / place / entry.name not in points
                    and entry.is_dir(follow_symlinks=False)
                    and not contents.is_litter(entry.name)
                )
    return found


def _is_original(drive: Path, recorded: Location) -> bool:
    """Whether it is at its recorded path, or at its recorded place on its own file system."""
    now = mounts.Position.of(drive)
    alike = [one for one in recorded.drives.values() if one.inner == now.inner]
    if any(one.path == now.path for one in recorded.drives.values()):
        return True
    if now.file_system and any(one.file_system == now.file_system for one in alike):
        return True
    unidentified = [Path(one.path) for one in alike if not one.file_system]
    twins = map(location.drive_of, probe.responsive(unidentified))
    if unidentified and location.drive_of(drive) not in twins:
        raise Complaint(
            f"{drive} is either the drive that was at {unidentified[0]} or a copy of it, so nothing"
            " was changed. To use it, name that directory itself. Otherwise name another directory."
        )
    return False


def _has_other_home(drive: Path, recorded: Location, homes: Sequence[Path]) -> bool:
    home = Path(recorded.home.path)
    if any(home in (real, real / contents.HOME) for real in map(Path.resolve, homes)):
        return False
    store = location.cluster_of(drive / IDENTITY)
    return bool(probe.responsive([home])) and location.cluster_of(home / "keys/node.key") == store


def _command(home: Path, directories: Sequence[Path]) -> str:
    return f"`{shlex.join(['objstore', 'server', '--home', *map(str, (home, *directories))])}`"
