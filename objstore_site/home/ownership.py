"""Repairs the owner and mode of directories that were changed while the store was stopped."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_site.home import database_path
from objstore_site.system.privileges import Account


def give_tree(path: Path, account: Account) -> None:
    """As root, change the owner of a tree, without following links.

    The top comes last, so its owner shows whether an earlier call finished.
    """
    if strict_paths.is_dir(path) and not strict_paths.is_symlink(path):
        for _, directories, files, parent in os.fwalk(path, topdown=False):
            for name in (*directories, *files):
                os.chown(name, account.uid, account.gid, dir_fd=parent, follow_symlinks=False)
    os.lchown(path, account.uid, account.gid)


def repair_database(data: Path, account: Account | None) -> None:
    """PostgreSQL must own its data directory, with mode 0700 or 0750. The server is stopped."""
    owner = data.stat().st_uid
    if account is not None and owner == 0:
        give_tree(data, account)
    elif account is None and owner != os.geteuid():
        _take_over(data)
    if data.stat().st_mode & 0o777 not in (0o700, 0o750):
        data.chmod(0o700)


def _take_over(data: Path) -> None:
    """Without the right to chown, swap in our own directories with hard links to the same files."""
    draft = data.with_name(f"{data.name}.relinked")
    shutil.rmtree(draft, ignore_errors=True)
    try:
        shutil.copytree(data, draft, symlinks=True, copy_function=os.link)
        for directory, _, _ in os.walk(draft):
            database_path.sync_directory(Path(directory))
        database_path.exchange(draft, data)
    except OSError as error:
        raise RuntimeError(
            f"{data} belongs to user {data.stat().st_uid}, and user {os.geteuid()} cannot take it"
            " over. Start as its owner, or change the owner with chown -R."
        ) from error
    finally:
        shutil.rmtree(draft, ignore_errors=True)
