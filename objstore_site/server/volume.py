"""Prepares the home on a volume whose owner and modes others may have changed."""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_site.local import ballast, ownership, privileges
from objstore_site.local.complaint import Complaint
from objstore_site.local.home import Home
from objstore_site.local.postgres_lock import DataDirectoryLock
from objstore_site.server import record


def prepare(home: Home, first_buckets: Sequence[str], *, is_filtered: bool) -> None:
    """Create or repair the home. With `is_filtered`, it is marked before anything else is in it."""
    try:
        home.path.mkdir(mode=0o711, parents=True, exist_ok=True)
        if is_filtered:
            record.create(home.path, first_buckets)
    except PermissionError:
        raise Complaint(
            f"User {os.geteuid()} cannot write to {home.path}. Change the directory's owner, set"
            " the pod's fsGroup, or start the image as root."
        ) from None
    home.prepare()
    for secret in (home.path / "keys", *home.path.glob("keys/*"), home.credentials, home.logs):
        _revoke(secret, stat.S_IRWXO)
    _revoke(home.run, stat.S_IWOTH)
    _hand_over_database(home)
    ballast.keep(home.path)


def _revoke(path: Path, bits: int) -> None:
    # Keys may be mounted read-only or belong to another user; `objstore doctor` reports those.
    with suppress(OSError):
        if not path.is_symlink() and (mode := stat.S_IMODE(path.stat().st_mode)) & bits:
            path.chmod(mode & ~bits)


def _hand_over_database(home: Home) -> None:
    """Root may start a volume that another user ran before."""
    data = home.database
    if os.geteuid() != 0 or not data.is_dir():
        return
    account = privileges.server_account()
    if account is None or data.stat().st_uid == account.uid:
        return
    if not DataDirectoryLock(data, home.sockets() / "postgresql").is_in_use():
        ownership.give_tree(data, account)
