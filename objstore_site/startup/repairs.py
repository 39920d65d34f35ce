"""Puts back what archivers and volume backups drop or change: directories, modes and owners."""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_site.embedded.postgres_lock import DataDirectoryLock
from objstore_site.home import ownership
from objstore_site.home.contents import KEYS_FILE
from objstore_site.home.directory import Home
from objstore_site.system import privileges
from storage_nodes.formats.shard_name import BACKUPS, JOURNAL, SHARDS

# PostgreSQL needs these although they may be empty. Parents come first.
_DATABASE_DIRECTORIES = (
    "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_logical/mappings", "pg_logical/snapshots",
    "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp",
    "pg_subtrans", "pg_tblspc", "pg_twophase", "pg_wal", "pg_wal/archive_status",
)  # fmt: skip
_PRIVATE_ON_DRIVES = (SHARDS, JOURNAL, BACKUPS, "trash", KEYS_FILE)


def repair(home: Home, drives: Sequence[Path]) -> None:
    """For a locked home and its responsive drives. What cannot be repaired fails later."""
    close_secrets(home)
    for drive in drives:
        for name in _PRIVATE_ON_DRIVES:
            _revoke(drive / name, stat.S_IRWXO)
    with suppress(OSError):
        owner = (home.database / "PG_VERSION").stat()
        for path in (home.database / name for name in _DATABASE_DIRECTORIES):
            if not os.path.lexists(path):
                path.mkdir(mode=0o700)
                if os.geteuid() == 0:
                    os.chown(path, owner.st_uid, owner.st_gid)
        # Another machine's account for PostgreSQL has another number.
        if home.run.stat().st_uid == 0:
            hand_over_database(home)


def close_secrets(home: Home) -> None:
    """Take the keys, credentials and logs away from users outside their group."""
    for secret in (
        home.path / "keys",
        *strict_paths.glob(home.path, "keys/*"),
        home.credentials,
        home.logs,
    ):
        _revoke(secret, stat.S_IRWXO)
    _revoke(home.run, stat.S_IWOTH)


def hand_over_database(home: Home) -> None:
    """Root may start a volume that another user ran before."""
    data = home.database
    if os.geteuid() != 0 or not strict_paths.is_dir(data):
        return
    account = privileges.server_account()
    if account is None or all(one.lstat().st_uid == account.uid for one in _samples(data)):
        return
    if not DataDirectoryLock(data, home.sockets() / "postgresql").is_in_use():
        ownership.give_tree(data, account)


def _samples(data: Path) -> list[Path]:
    """A restore into the existing directory changes the owner of the files only."""
    return [data, *strict_paths.glob(data, "global/pg_control")]


def _revoke(path: Path, bits: int) -> None:
    # Keys may be mounted read-only or belong to another user; `objstore doctor` reports those.
    with suppress(OSError):
        if not strict_paths.is_symlink(path) and (mode := stat.S_IMODE(path.stat().st_mode)) & bits:
            path.chmod(mode & ~bits)
