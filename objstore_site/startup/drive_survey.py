"""The part of a start's facts that concerns the drives: where they are, and in what state."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from importlib import import_module
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_features.switching.folders import HIDDEN
from objstore_site.home import contents, location, membership
from objstore_site.home.location import Location
from objstore_site.startup import copies, database_files, layouts
from objstore_site.startup.facts import DriveFacts, DriveState, Layout
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import mounts, probe, system_disk, volume
from storage_nodes.volumes.mounts import Position

# `history_mark.FILE`, whose module the runner has no other use for.
HISTORY_MARK = "history.json"


@dataclass(frozen=True)
class Survey:
    """`given` is the command line's drives, unless those turned out to be added ones."""

    given: tuple[Path, ...]
    drives: tuple[DriveFacts, ...]
    recorded: Location | None
    corrected_layout: Layout | None


def take(config: Config, given: Sequence[Path], relocation: copies.Relocation | None) -> Survey:
    """Start from the drives that the home and the command line name, and follow their record."""
    home, stored = config.home, layouts.read(config.home)
    layout = layouts.moved(stored, relocation.drives if relocation else {})
    responsive = probe.responsive(_paths(home, layout, given, None))
    store = _own_store(config, responsive)
    found = _drives_of(store, responsive)
    if recorded := location.newest([home, *found]):
        layout = _recall(home, layout, recorded, given, found)
    if _has_inner_drives(home, layout, recorded) and _are_added(home, layout, given, found):
        layout, given = layouts.with_added(layout, given, membership.node_name(home)), ()
        if recorded and location.read(home) is None and layouts.had_one_drive(recorded):
            layout = replace(layout, is_one_drive=True)
    drives, recorded = _inspect(home, store, layout, given, _paths(home, layout, given, recorded))
    present = [one.path for one in drives if one.state is DriveState.PRESENT]
    owners = copies.other_homes(home, present, relocation)
    drives = [replace(one, other_home=owners.get(one.path)) for one in drives]
    is_correct = layout == stored and not layouts.is_damaged(home)
    return Survey(tuple(given), tuple(drives), recorded, None if is_correct else layout)


def takes_further_drives(home: Path) -> bool:
    """Whether it has inner drives, and lacks none whose place a new directory could be taking."""
    recorded = location.read(home)
    if not (recorded and recorded.inner_drives() and recorded.home.path == os.path.realpath(home)):
        return False
    outer = recorded.outer_drives()
    return location.formatted(probe.responsive(outer)) == outer


def further(config: Config, given: Sequence[Path]) -> tuple[Path, ...]:
    """Those of `objstore server`'s drives that such a home has never used."""
    if not (given and takes_further_drives(config.home)):
        return ()
    recorded, own = location.read(config.home), location.cluster_of(config.nodes.key_file)
    return tuple(
        path
        for path in probe.responsive(given)
        if path.name == contents.DRIVE
        and not path.is_relative_to(config.home)
        and not (recorded and str(path) in recorded.drives)
        # An interrupted start may have formatted it.
        and location.cluster_of(path / IDENTITY) in (None, own)
        and not (os.path.exists(path / location.FILE) or any(strict_paths.glob(path, "journal/*")))
    )


def opens_keys(config: Config, drives: Sequence[Path]) -> bool:
    """Whether the home can open the keys on these drives without the secret."""
    if not any(os.path.exists(path / contents.KEYS_FILE) for path in drives):
        return False
    # By name: the runner of an undamaged store needs no cipher.
    return bool(import_module("objstore_site.keys.on_drives").opens_a_copy(config, drives))


def _own_store(config: Config, paths: Sequence[Path]) -> str | None:
    """The node key's store, unless no drive has that and this home wrote the drives' keys."""
    named = location.cluster_of(config.nodes.key_file)
    if any(named and location.cluster_of(path / IDENTITY) == named for path in paths):
        return named
    commonest = _commonest_store(paths)
    return commonest if not named or opens_keys(config, _drives_of(commonest, paths)) else named


def _inspect(
    home: Path, store: str | None, layout: Layout, given: Sequence[Path], paths: Sequence[Path]
) -> tuple[list[DriveFacts], Location | None]:
    """The state of each path, and the newest record among them."""
    errors = probe.errors(paths)
    present = _drives_of(store, [path for path in paths if path not in errors])
    recorded = location.newest([home, *present])
    drives = []
    for path in paths:
        before = recorded.drives.get(str(path)) if recorded else None
        is_known = path not in given or path in (*layout.named, *layouts.added_paths(layout))
        if path in errors:
            drive = DriveFacts(path=path, state=DriveState.FAILING, error_number=errors[path])
        elif path in present:
            drive = _present(path)
        else:
            drive = _missing(home, path, before)
        # A known drive that is missing is not created again.
        is_named = path in (given or layout.named) and path not in errors
        if is_named and (not is_known or os.path.isdir(path)):
            named = path.parent if path.name == contents.DRIVE else path
            named = named.parent if named.name == HIDDEN else named
            drive = replace(drive, warning=system_disk.warning(named))
        drives.append(replace(drive, was_used=is_known or before is not None))
    return drives, recorded


def unlisted(home: Path, path: Path) -> DriveFacts:
    """A drive that only the database knows. No node serves it, unless it belongs in the home."""
    if not path.is_relative_to(home) or layouts.read(home).named:
        return DriveFacts(path=path, state=DriveState.NOT_NAMED)
    if error_number := probe.errors([path]).get(path):
        return DriveFacts(path=path, state=DriveState.FAILING, error_number=error_number)
    recorded = location.read(home)
    return _missing(home, path, recorded.drives.get(str(path)) if recorded else None)


def _recall(
    home: Path, layout: Layout, recorded: Location, given: Sequence[Path], found: Sequence[Path]
) -> Layout:
    """Complete the layout from the record, if the store is still where that says."""
    own = location.read(home)
    is_home_in_place = own is not None and own.home.path == os.path.realpath(home)
    in_place = [path for path in found if str(path) in recorded.drives]
    if not (in_place or (is_home_in_place and not found)):
        return layout
    is_newer = own is None or own.generation < recorded.generation
    layout = layouts.completed(layout, recorded, is_newer=is_newer)
    if layout.named or in_place != found:
        return layout
    if not given:
        return replace(layout, named=recorded.named_drives())
    if own is not None:
        return layout
    # A rebuild needs every surviving drive, and a lost one's disk may return or be replaced.
    inner = [path for path in recorded.inner_drives() if not path.is_relative_to(home)]
    surviving = _drives_of(location.cluster_of(found[0] / IDENTITY), probe.responsive(inner))
    omitted = [path for path in (*recorded.outer_drives(), *surviving) if path not in given]
    return layouts.with_added(layout, omitted, membership.node_name(home))


def _paths(
    home: Path, layout: Layout, given: Sequence[Path], recorded: Location | None
) -> list[Path]:
    own = list(given or layout.named)
    if not own:
        is_new_home = recorded is not None and location.read(home) is None
        lost = recorded.inner_drives().values() if recorded and is_new_home else ()
        own = sorted(
            {*strict_paths.glob(home, location.INNER_DRIVE), *(home / path for path in lost)}
        )
    return list(dict.fromkeys([*own, *layouts.added_paths(layout)]))


def _has_inner_drives(home: Path, layout: Layout, recorded: Location | None) -> bool:
    has_any = any(strict_paths.glob(home, f"{location.INNER_DRIVE}/{IDENTITY}"))
    return not layout.named and (has_any or bool(recorded and recorded.inner_drives()))


def _are_added(home: Path, layout: Layout, given: Sequence[Path], found: Sequence[Path]) -> bool:
    """Whether the command line names nothing but drives that `objstore drive add` made."""
    identities = [location.drive_of(path) for path in found]
    unique = [path for path in found if identities.count(location.drive_of(path)) == 1]
    return all(
        (path in unique or path in layouts.added_paths(layout))
        and not (path.match(location.INNER_DRIVE) or home.is_relative_to(path))
        for path in given
    )


def _commonest_store(paths: Sequence[Path]) -> str | None:
    stores = Counter(filter(None, (location.cluster_of(path / IDENTITY) for path in paths)))
    return stores.most_common(1)[0][0] if stores else None


def _drives_of(store: str | None, paths: Sequence[Path]) -> list[Path]:
    return [path for path in paths if store and location.cluster_of(path / IDENTITY) == store]


def _present(path: Path) -> DriveFacts:
    has_journal = False
    with suppress(OSError):
        has_journal = any(strict_paths.glob(path, "journal/*"))
    return DriveFacts(
        path=path,
        state=DriveState.PRESENT,
        has_journal=has_journal,
        is_file_copy=database_files.was_copied(path / HISTORY_MARK),
    )


def _missing(home: Path, path: Path, before: Position | None) -> DriveFacts:
    if location.cluster_of(path / IDENTITY):
        return DriveFacts(path=path, state=DriveState.OTHER_STORE)
    if before and before.is_unmounted():
        return DriveFacts(path=path, state=DriveState.UNMOUNTED, unmounted_at=before.mount)
    is_empty = _is_on_new_disk(home, path, before)
    return DriveFacts(path=path, state=DriveState.EMPTY_DISK if is_empty else DriveState.ABSENT)


def _is_on_new_disk(home: Path, path: Path, before: Position | None) -> bool:
    """For a drive beside or inside the home, the home shows that the disk is the right one."""
    if home == path.with_name(contents.HOME):
        with suppress(OSError):
            return not os.path.exists(path.parent) or volume.entries(path.parent) <= {contents.HOME}
    if path.is_relative_to(home) and not os.path.lexists(path) and location.read(home) is None:
        return True
    # A listed host that has lost everything has no record of its disks. Nor had its first start.
    is_unrecorded = before is None and path.name == contents.DRIVE and location.read(home) is None
    if is_unrecorded and membership.read(home) and not os.path.lexists(path):
        return not mounts.missing_from_fstab(path)
    return mounts.is_on_empty_disk(path, before)
