"""A passwd entry for initdb and pg_upgrade, which refuse a uid that has no account."""

from __future__ import annotations

import os
import pwd
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_site.embedded import programs
from objstore_site.system import temporary

_LIBRARY = "libnss_wrapper.so"


@contextmanager
def provided() -> Iterator[dict[str, str]]:
    """The variables with which a program finds an account for this user; none if it has one."""
    uid, gid = os.geteuid(), os.getegid()
    if _has_account(uid):
        yield {}
        return
    with tempfile.TemporaryDirectory(dir=temporary.directory()) as directory:
        passwd, group, library = (Path(directory, name) for name in ("passwd", "group", _LIBRARY))
        passwd.write_text(f"objstore:x:{uid}:{gid}::/:/bin/false\n")
        group.write_text(f"objstore:x:{gid}:\n")
        library.symlink_to(_nss_wrapper())  # LD_PRELOAD cannot name a path with a space
        yield {
            "LD_PRELOAD": str(library),
            "NSS_WRAPPER_PASSWD": str(passwd),
            "NSS_WRAPPER_GROUP": str(group),
        }


def _has_account(uid: int) -> bool:
    try:
        pwd.getpwuid(uid)
    except KeyError:
        return False
    return True


def _nss_wrapper() -> Path:
    """The machine's library, or else conda-forge's."""
    for place in ("lib", "lib64", f"lib/{os.uname().machine}-linux-gnu"):
        if strict_paths.exists(library := Path("/usr", place, _LIBRARY)):
            return library
    directory = programs.install_directory("servers-nss-wrapper")
    if why := programs.fetch(directory, ["nss_wrapper"]):
        raise RuntimeError(
            f"User {os.geteuid()} has no account, so PostgreSQL needs nss_wrapper ({why})."
            " Install it (Debian: apt install libnss-wrapper), or create the account."
        )
    return directory / "lib" / _LIBRARY
