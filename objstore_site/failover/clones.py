"""The directories beside the data directory while a standby is cloned again.

A clone is made as `NAME.cloning`, and becomes `NAME.cloned` once it is verified. The runner then
swaps it in. The old copy stays as `NAME.replaced` until the clone streams.
"""

from __future__ import annotations

import fcntl
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded import wal
from objstore_site.failover import damage_mark
from objstore_site.failover.site import Site
from objstore_site.home import database_path

_UNFINISHED, _VERIFIED, _REPLACED, _DISCARDED = "cloning", "cloned", "replaced", "discarded"
# A file in a data directory that has commits of its own.
_KEEP = "objstore-keep"


def unfinished(site: Site) -> Path:
    return _beside(site, _UNFINISHED)


def verified(site: Site) -> Path:
    return _beside(site, _VERIFIED)


def replaced(site: Site) -> Path:
    return _beside(site, _REPLACED)


def needs_move(site: Site) -> bool:
    """Whether the database lies directly on a mount point, where nothing fits beside it."""
    return database_path.is_on_mount_point(site.home.database_entry)


def swap_in(site: Site) -> bool:
    """Replace the stopped data directory with the verified clone, unless that would go back."""
    with _locked(site):
        return _swap_in(site)


def _swap_in(site: Site) -> bool:
    data, clone = site.home.database, verified(site)
    # This host may have been promoted, or have caught up, since the clone was made.
    reached = wal.position(clone)
    if reached == wal.UNKNOWN or reached < wal.position(data):
        discard(site, clone)
        return False
    if strict_paths.exists(replaced(site)):
        # The data directory is an earlier clone that never streamed. The original stays.
        shutil.rmtree(_beside(site, _DISCARDED), ignore_errors=True)
        data.rename(_beside(site, _DISCARDED))
    else:
        data.mkdir(exist_ok=True)
        data.rename(replaced(site))
    finish_swap(site)
    return True


def finish_swap(site: Site) -> None:
    """The second half of `swap_in`, which a kill may have left undone."""
    data = site.home.database
    if (
        strict_paths.exists(verified(site))
        and strict_paths.exists(replaced(site))
        and not database_path.has_files(data)
    ):
        verified(site).rename(data)
        database_path.sync_directory(data.parent)
        damage_mark.clear(site)
    shutil.rmtree(_beside(site, _DISCARDED), ignore_errors=True)


def keep_after_swap(site: Site) -> None:
    """The present data directory is not deleted when a clone has replaced it."""
    data = site.home.database
    replace_durably(data / _KEEP, "", like=data.stat())


def unmark(site: Site) -> None:
    (site.home.database / _KEEP).unlink(missing_ok=True)


def is_kept(site: Site) -> bool:
    return strict_paths.exists(site.home.database / _KEEP)


def retire_replaced(site: Site) -> Path | None:
    """Delete the copy that a clone has replaced, or return the name under which it is kept."""
    if strict_paths.exists(replaced(site) / _KEEP):
        return replaced(site).rename(dated(site.home.database))
    discard(site, replaced(site))
    return None


def dated(data: Path) -> Path:
    """The name of a data directory that is set aside now."""
    return data.with_name(f"{data.name}.{clock.now():%Y%m%dT%H%M%S.%f}")


def discard_unused(site: Site) -> None:
    """Delete a clone that was not swapped in, unless the runner is in the middle of that."""
    shutil.rmtree(unfinished(site), ignore_errors=True)
    if strict_paths.exists(verified(site)):
        with _locked(site):
            if database_path.has_files(site.home.database):
                discard(site, verified(site))


def discard(site: Site, directory: Path) -> None:
    """Renamed first, so that a half-deleted directory is never taken for a copy."""
    if strict_paths.exists(directory):
        shutil.rmtree(_beside(site, _DISCARDED), ignore_errors=True)
        directory.rename(_beside(site, _DISCARDED))
        shutil.rmtree(_beside(site, _DISCARDED), ignore_errors=True)


@contextmanager
def _locked(site: Site) -> Iterator[None]:
    """Keeps the agent from deleting the clone that the runner is swapping in."""
    with (site.directory / "clone.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _beside(site: Site, suffix: str) -> Path:
    data = site.home.database
    return data.with_name(f"{data.name}.{suffix}")
