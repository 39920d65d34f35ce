"""In the image, root gives the store's files to an ordinary user and then becomes that user."""

from __future__ import annotations

import os
import pwd
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.names import is_bucket_name
from objstore_site.home import contents, ownership
from objstore_site.system.complaint import Complaint
from objstore_site.system.privileges import Account

IMAGE_HOME = Path("/var/lib/objstore")


def account_for(home: Path) -> Account:
    """The owner of the store or else of its volume, so that a bind mount stays its owner's."""
    volume = next(path for path in (home, *home.parents) if os.path.exists(path))
    for path in (home / "run", volume):
        with suppress(OSError):
            if (found := path.stat()).st_uid != 0:
                return Account(uid=found.st_uid, gid=found.st_gid)
    entry = pwd.getpwnam("objstore")
    return Account(uid=entry.pw_uid, gid=entry.pw_gid)


def hand_over(home: Path, drives: Sequence[Path], account: Account) -> None:
    """Give the store's own files to the account. Other programs' files keep their owner."""
    # A drive is not created here: a missing one may be a disk that is not mounted.
    for directory in (*(drive.parent for drive in drives if drive.name == contents.DRIVE), home):
        with suppress(OSError):  # some file systems refuse chown, and let everyone write
            directory.mkdir(parents=True, exist_ok=True)
            if not directory.stat().st_mode & stat.S_IWOTH and directory != Path("/"):
                os.chown(directory, account.uid, -1)
    inner = (*strict_paths.glob(home, "keys/*"), *strict_paths.glob(home, "drives/node-*"))
    nested = [path for path in inner if not strict_paths.is_symlink(path.parent)]
    for path in (*contents.home_entries(home), *nested, *drives):
        with suppress(OSError):
            if path.lstat().st_uid != account.uid:
                ownership.give_tree(path, account)


def hand_over_minio(drives: Sequence[Path], account: Account) -> None:
    """For a conversion: deleting MinIO's files needs their directories."""
    for drive in drives:
        for path, names, _, directory in os.fwalk(drive):
            if Path(path) == drive:
                names[:] = [name for name in names if is_bucket_name(name)]
            else:
                with suppress(OSError):  # the conversion reports it
                    if os.fstat(directory).st_uid != account.uid:
                        os.fchown(directory, account.uid, -1)


def become(account: Account) -> None:
    """Give up root for good. Added groups, such as a pod's fsGroup, are kept."""
    try:
        os.setgroups([group for group in os.getgroups() if group != 0])
        os.setgid(account.gid)
        os.setuid(account.uid)
    except OSError as error:
        raise Complaint(
            f"Root cannot become user {account.uid}: {error.strerror}. Start the container as that"
            " user, or give it the capabilities CHOWN, DAC_OVERRIDE, SETUID and SETGID."
        ) from None
