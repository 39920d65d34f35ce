"""Decides, before anything is written, whether a missing home or database may be made again."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_core.base.config import Config
from objstore_site.home import location
from objstore_site.home.directory import Home
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import mounts, probe

KEYS_FILE = "objstore.keys"
FSTAB = Path("/etc/fstab")


def check(config: Config, drives: Sequence[Path]) -> None:
    """Raises `Complaint` if a disk is merely not mounted, or if the keys cannot be recovered."""
    home = Home(config.home)
    present = location.formatted(probe.responsive(drives))
    recorded = location.newest([home.path, *present])
    is_here = recorded is not None and recorded.home.path == os.path.realpath(home.path)
    if not os.path.exists(config.nodes.key_file):
        _refuse_unmounted_home(home.path, recorded if is_here else None, present)
        if any(any(path.glob("journal/*")) for path in present):
            _require_keys(config, present, recorded)
    if recorded and is_here and not (config.database.url or recorded.has_other_hosts):
        has_own_disk = recorded.database.mount != recorded.home.mount
        is_missing = not os.path.exists(home.database / "PG_VERSION")
        if has_own_disk and is_missing and recorded.database.is_unmounted():
            raise Complaint(
                f"The database's disk is not mounted at {recorded.database.mount}. Mount it or,"
                f" if it is lost, run `objstore rebuild --home {_quoted(home.path)}`."
            )


def _refuse_unmounted_home(
    home: Path, recorded: location.Location | None, present: Sequence[Path]
) -> None:
    point = recorded.home.mount if recorded and recorded.home.is_unmounted() else _expected(home)
    if point:
        elsewhere = ", or name a new home with `--home DIRECTORY`" if present else ""
        raise Complaint(
            f"The disk of the home {home} is not mounted at {point}, so nothing was changed. Mount"
            f" it. If it is lost, mount an empty one there{elsewhere}."
        )


def _expected(home: Path) -> str:
    """A mount point above the home that is listed in fstab, but has nothing mounted."""
    real = Path(os.path.realpath(home))
    mounted = mounts.mount_of(real, mounts.table()).point
    with suppress(OSError):
        for fields in map(str.split, FSTAB.read_text(errors="replace").splitlines()):
            if len(fields) > 2 and not fields[0].startswith("#"):
                point = Path(fields[1].replace("\\040", " "))
                if real.is_relative_to(point) and mounted in point.parents:
                    return str(point)
    return ""


def _require_keys(
    config: Config, present: Sequence[Path], recorded: location.Location | None
) -> None:
    start = f"The drives hold a store, but {config.home} lacks its keys."
    if recorded and recorded.has_other_hosts:
        raise Complaint(
            f"{start} Mount the home or, if it is lost, replace this host with"
            " `objstore cluster join`."
        )
    if not any(os.path.exists(path / KEYS_FILE) for path in present):
        raise Complaint(
            f"{start} Mount the home, or name it with --home. If it is lost, run `objstore keys"
            f" import FILE --home {_quoted(config.home)}` and start again. Without an export,"
            " `objstore rebuild --without-keys` recovers the unencrypted objects."
        )
    if not (config.cluster.secret_key or config.crypto.keys_passphrase_file):
        raise Complaint(
            f"{start} To take them from the drives, start with the store's root password, or with"
            " OBJSTORE_KEYS_PASSPHRASE_FILE."
        )


def _quoted(path: Path) -> str:
    return shlex.quote(str(path))
