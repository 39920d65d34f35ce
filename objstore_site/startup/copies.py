"""Keeps a copy of a store away from the original, and lets a moved store find its drives."""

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
from objstore_core.base.io.files import replace_durably
from objstore_core.base.namespace import JOINED_FILE
from objstore_core.base.notices import COPY_FILE
from objstore_site import locks
from objstore_site.home import database_path, location
from objstore_site.home.drives import all_drives, remember_drives, remembered_drives
from storage_nodes.node import added_drives
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import probe

_DATA_DIRECTORY = re.compile(r'"-D" "(.+?)/postgresql(/data)?"')


@dataclass(frozen=True)
class Relocation:
    """A home that was at `former`. `drives` maps each recorded drive path to the one to use."""

    former: Path
    is_copy: bool
    drives: dict[Path, Path]


def find(home: Path) -> Relocation | None:
    """None if the home is where it last ran. Changes nothing."""
    former, real = _former_home(home), Path(os.path.realpath(home))
    if former is None or former == real:
        return None
    # Another user's home cannot be listed, but its files can be looked for.
    is_responsive = probe.failures([former]).get(former) in (None, os.strerror(errno.EACCES))
    if is_responsive and _same(former, home):
        return None
    recorded = location.read(home)
    positions = recorded.drives if recorded else {}
    beside = {}
    for path in (*remembered_drives(home), *added_drives.of_home(home)):
        was = positions[str(path)].path if str(path) in positions else path
        moved = Path(os.path.normpath(real / os.path.relpath(was, former)))
        # A start that failed after `settle` has left paths that are already the new ones.
        beside[path] = path if recorded and str(path) not in positions else moved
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
    return Relocation(former, is_copy, {old: beside[old] for old in follows})


def own_drives(home: Path, paths: Sequence[Path], *, are_recorded: bool = False) -> list[Path]:
    """The paths, with recorded ones following the home. Refuses the drives of another home."""
    found = find(home)
    if found and are_recorded:
        paths = [found.drives.get(path, path) for path in paths]
    present = location.formatted(probe.responsive(paths))
    owners = [found.former] if found and found.is_copy else []
    if recorded := location.newest(present):
        owners.append(Path(recorded.home.path))
    for owner in probe.responsive(set(owners) - {Path(os.path.realpath(home))}):
        # A home whose disk has turned read-only cannot run, and may be replaced by a new one.
        if not _same(owner, home) and (found or os.access(owner, os.W_OK)):
            _refuse_drives_of(owner, home, present)
    return list(paths)


def refuse_original_drives(home: Path, paths: Sequence[Path]) -> None:
    """For a command that was given drive paths. A new home may still recover any drives."""
    if find(home) is not None:
        own_drives(home, paths)


def refuse_shared_servers(config: Config) -> None:
    """Raises `ConfigurationError` if this is a copy that would use the original's servers."""
    home, found = config.home, find(config.home)
    if found is None or not found.is_copy:
        return
    start = f"{home} is a copy of the store in {found.former}, and"
    end = f"Nothing was changed. If the copy replaces the original, first rename {found.former}."
    ours, theirs = (database_path.locate(one / "postgresql") for one in (home, found.former))
    if _same(ours / "global/pg_control", theirs / "global/pg_control"):
        raise ConfigurationError(
            f"{start} shares its database's files through links. Copy it with `cp -aL`. {end}"
        )
    if locks.is_locked(locks.runner_lock(home)):
        return  # it has passed this check at its start
    if (home / "keys" / "host.json").exists() or (home / "run" / JOINED_FILE).exists():
        raise ConfigurationError(f"{start} would take its place among other hosts. {end}")
    given = {location.server_id(url) for url in (config.database.url, config.redis.url) if url}
    recorded = location.read(home)
    if recorded and given & {recorded.database_server, recorded.redis_server}:
        raise ConfigurationError(f"{start} needs a PostgreSQL and a Redis of its own. {end}")


def settle(home: Path, given: Sequence[Path] = ()) -> str:
    """Record the new drive paths in a locked home. Returns what happened, if anything did."""
    if (found := find(home)) is None:
        return _settle_without_home(home, given)
    if found.is_copy:
        replace_durably(home / COPY_FILE, str(found.former))
    if remembered := remembered_drives(home):
        remember_drives(home, [found.drives.get(path, path) for path in remembered])
    for state in home.glob("nodes/*/"):
        if added := added_drives.read(state):
            added_drives.replace(state, [found.drives.get(path, path) for path in added])
    return f"This store was {'copied' if found.is_copy else 'moved'} from {found.former}."


def _settle_without_home(home: Path, given: Sequence[Path]) -> str:
    """A new home on copies of the drives is a copy too."""
    if location.read(home) is not None:
        return ""
    present = location.formatted(probe.responsive(all_drives(home, given)))
    if (recorded := location.newest(present)) is None:
        return ""
    cluster = location.cluster_of(present[0] / IDENTITY)
    for path in probe.responsive(map(Path, recorded.drives)):
        is_other = not any(_same(path, own) for own in present)
        is_added = any(str(path) in paths for paths in recorded.added_drives.values())
        if is_other and not is_added and location.cluster_of(path / IDENTITY) == cluster:
            replace_durably(home / COPY_FILE, recorded.home.path)
            return f"These drives were copied from the store in {recorded.home.path}."
    return ""


def _refuse_drives_of(owner: Path, home: Path, present: Sequence[Path]) -> None:
    theirs = probe.responsive(all_drives(owner))
    for path in present:
        if any(_same(path / IDENTITY, other / IDENTITY) for other in theirs):
            raise ConfigurationError(
                f"The drive {path} belongs to the store in {owner}, so {home} does not use it."
                f" Name the copy's own drives or, if this home replaces that one, rename {owner}."
            )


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


def _same(one: Path, other: Path) -> bool:
    try:
        return one.samefile(other)
    except OSError:
        return False
