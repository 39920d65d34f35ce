"""Where the store lives, given the directories of a `minio server` command line."""

from __future__ import annotations

import errno
import os
import re
from collections.abc import Mapping, Sequence
from itertools import chain
from pathlib import Path

from objstore_features.switching.folders import HIDDEN, MINIO_SYSTEM
from objstore_site.home import contents, location
from objstore_site.server import survivors
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import probe
from storage_nodes.volumes.mounts import is_on_empty_disk

MAX_DIRECTORIES = 256
_RANGE = re.compile(r"\{([0-9]{1,9})\.\.\.([0-9]{1,9})\}")
# A mistyped range, or what a shell should have expanded: the data would miss its volumes.
_UNEXPANDED = re.compile(r"\$\{|\{[^{}]*(\.\.|…|,)[^{}]*\}|\{[0-9]+\.\.")
_HOME, _DRIVE = contents.HOME, contents.DRIVE
_DRIVE_IDENTITY = "objstore.json"


def expand(arguments: Sequence[str]) -> list[Path]:
    """The absolute paths that arguments such as `/mnt/disk{01...12}` stand for."""
    paths = []
    for text in expand_ranges(arguments, MAX_DIRECTORIES):
        if "://" in text:
            raise Complaint(f"{text} is a URL, and not a directory.")
        paths.append(Path(os.path.abspath(os.path.expanduser(text))))
    if not paths:
        raise Complaint("Name a directory, as in `objstore server /data`, or set MINIO_VOLUMES.")
    return paths


def expand_ranges(arguments: Sequence[str], limit: int) -> list[str]:
    """The arguments with each range counted out, to at most `limit` in all."""
    waiting = list(arguments)
    paths: list[str] = []
    while waiting:
        text = waiting.pop(0)
        if re.search("[\ud800-\udfff]", text):
            raise Complaint(f"The path {text!r} is not valid UTF-8.")
        if match := _RANGE.search(text):
            first, last = int(match[1]), int(match[2])
            if not 0 <= last - first < limit - len(paths) - len(waiting):
                raise Complaint(f"{text} must count upwards, to {limit} drives at most.")
            width = len(match[1]) if match[1].startswith("0") else 0
            waiting[:0] = [
                f"{text[: match.start()]}{number:0{width}}{text[match.end() :]}"
                for number in range(first, last + 1)
            ]
        elif not text.strip() or (_UNEXPANDED.search(text) and not os.path.isdir(text)):
            raise Complaint(f"{text!r} is not a directory, or a range such as /data{{1...4}}.")
        else:
            paths.append(text)
    return paths


def layout(directories: Sequence[Path], home: Path | None) -> tuple[Path, list[Path]]:
    """The home, and the drives outside it. Changes nothing."""
    failures = _failures(directories)
    usable = [one for one in directories if one not in failures]
    homes = [*usable, *([home] if home else ())]
    found = {one: survivors.drives_in(one, homes) for one in usable if one / _DRIVE not in failures}
    formatted = [drive for drives in found.values() for drive in drives]
    recorded = location.newest(formatted) or survivors.record_of_grown_home(directories, usable)
    is_store = bool(formatted or recorded)
    if (failed := [one for one in directories if one in failures]) and not (is_store or home):
        raise Complaint(f"{failed[0]} cannot be used: {probe.describe(failures[failed[0]])}.")
    for directory in homes:
        for place in (directory, *directory.parents):
            if os.path.lexists(place / MINIO_SYSTEM) and not directory.is_relative_to(
                place / HIDDEN
            ):
                raise _minio_refusal(place)
    first = directories[0]
    is_one_of_several = formatted or first / _DRIVE in failures or os.path.exists(first / _DRIVE)
    if len(directories) == 1 and home in (None, first) and not is_one_of_several:
        # Earlier releases dropped whitespace at the end of the path.
        for existing in (first, Path(str(first).rstrip())):
            if contents.is_home(existing):
                return existing, []
        _require_unused(first)
        contents.refuse_name_clashes(first)
        return first, []
    others = [one for one in found if not (found[one] or os.path.exists(one / _DRIVE))]
    if is_store and (own := survivors.home_among(others, recorded)) and home in (None, own):
        if home is None and recorded:
            survivors.refuse_system_disk(own, directories, recorded)
        home, directories = own, [one for one in directories if one != own]
    for directory in others:
        if directory in directories:
            _require_unused(directory, allows_remains=bool(home or is_store))
    home = home or _find_home(directories, failures, formatted)
    drives = (found.get(one) or [survivors.former_drive(one, recorded)] for one in directories)
    return home, list(chain.from_iterable(drives))


def _failures(directories: Sequence[Path]) -> dict[Path, int]:
    """Of the directories and their drives. One whose drive and home both fail has failed too."""
    found = probe.errors(one / name for one in directories for name in ("", _DRIVE, _HOME))
    both = (one for one in directories if one / _DRIVE in found and one / _HOME in found)
    return {one: found[one / _HOME] for one in both} | found


def _find_home(
    directories: Sequence[Path], failures: Mapping[Path, int], formatted: Sequence[Path]
) -> Path:
    """The existing home, or where a new or rebuilt one belongs."""
    usable = [one for one in directories if one not in failures]
    homes = [one / _HOME for one in usable if os.path.exists(one / _HOME)]
    if len({location.cluster_of(one / "keys" / "node.key") for one in homes} - {None}) > 1:
        raise Complaint(f"{homes[0].parent} and {homes[1].parent} belong to different stores.")
    if homes:  # two, if a failed disk has come back after its home was rebuilt on another
        return max(homes, key=_recency)
    responsive = (one / _DRIVE for one in usable if one / _DRIVE not in failures)
    if not (formatted or any(map(os.path.exists, responsive))):
        return directories[0] / _HOME
    former = _former_directory(directories, formatted)
    if former is None:
        raise survivors.without_home(directories, formatted, location.newest(formatted))
    if former not in failures:
        return former / _HOME
    beside = [drive.with_name(_HOME) for drive in formatted if drive not in directories]
    if failures[former] != errno.EIO or not beside:
        raise Complaint(
            f"{former} has the store's home, and cannot be used:"
            f" {probe.describe(failures[former])}. If that disk is lost, start with"
            f" `--home {beside[0] if beside else 'DIRECTORY'}`."
        )
    return beside[0]


def _recency(home: Path) -> tuple[int, bool]:
    recorded = location.read(home)
    return recorded.generation if recorded else -1, contents.holds_store(home)


def _former_directory(directories: Sequence[Path], formatted: Sequence[Path]) -> Path | None:
    """The data directory that held the home, according to the drives."""
    if (recorded := location.newest(formatted)) is None:
        return None
    beside_home = str(Path(recorded.home.path).with_name(_DRIVE))
    was = [Path(path).parent for path, one in recorded.drives.items() if one.path == beside_home]
    if not was or Path(recorded.home.path).name != _HOME:
        return None
    if was[0] in directories:
        return was[0]
    # The disks have other paths now, so only a mount shows that the empty one is really new.
    empty = probe.responsive(
        one for one in directories if not any(drive.is_relative_to(one) for drive in formatted)
    )
    had_own_disk = any(one.mount != recorded.home.mount for one in recorded.drives.values())
    return next((one for one in empty if not had_own_disk or is_on_empty_disk(one, None)), None)


def any_formatted(drives: Sequence[Path]) -> bool:
    """Whether a store has used one of the drives."""
    return any(os.path.exists(drive / _DRIVE_IDENTITY) for drive in drives)


def _require_unused(directory: Path, *, allows_remains: bool = False) -> None:
    """With `allows_remains`, it may have what a failed first start has left."""
    try:
        os.listdir(directory)
    except FileNotFoundError:
        return
    except OSError as error:
        raise Complaint(f"{directory} cannot be used: {error.strerror}.") from None
    if place := contents.find_minio_data(directory):
        raise _minio_refusal(place)
    if contents.holds_store(directory) or (contents.is_home(directory) and not allows_remains):
        raise Complaint(
            f"{directory} is not empty: it belongs to a store that was started with other"
            " directories. Start that store as before, or name unused directories."
        )


def _minio_refusal(place: Path) -> Complaint:
    return Complaint(
        f"{place} holds MinIO's data. Nothing was changed. To serve it, name the directories"
        " that MinIO ran on. Otherwise start with an empty directory, and copy from the running"
        " MinIO with `objstore import REMOTE` (docs/how-to/import.md)."
    )
