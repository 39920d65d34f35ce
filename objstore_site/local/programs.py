"""The programs of the embedded servers, and where they come from.

Here: conda-forge's builds of PostgreSQL and Redis, kept in the virtual environment, and the
machine's own where those cannot be had. Not here: installing them (fetch.py), starting them.

Why not the machine's own first: what a store runs on should be what its tests ran on, and a data
directory opens only with the major version of PostgreSQL that made it.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from objstore_core.base.isolation import python_command
from objstore_site.local.plan import REPOSITORY

CHANNEL = "conda-forge"
POSTGRESQL = 16
PACKAGES = (f"postgresql {POSTGRESQL}.*", "redis-server 8.*")
# Who changes the packages changes this name, too: other stores of this clone may run from it.
FETCHED = Path(sys.prefix) / "servers"
if not FETCHED.exists() and (sys.prefix == sys.base_prefix or not os.access(sys.prefix, os.W_OK)):
    # Installed outside a virtual environment, or by another user.
    FETCHED = Path(os.path.expanduser("~/.local/share/objstore/servers"))
# Only hosts of a highly available cluster need it.
ETCD_PACKAGES = ("etcd 3.*",)
ETCD_FETCHED = FETCHED.with_name("servers-etcd")
FETCHED_WITHIN_S = 900
ATTEMPTS = 3

# Debian keeps each major version's programs in a directory of its own, off the PATH.
DEBIAN = Path("/usr/lib/postgresql")


@cache
def postgresql(major: int | None) -> Path:
    """The directory of PostgreSQL's programs: of this major version, or for a new database.

    Raises RuntimeError, which says what to install, when there is none.
    """
    if major in {None, POSTGRESQL}:
        why = fetch(FETCHED, PACKAGES)
        if not why:
            return FETCHED / "bin"
    else:
        why = f"its database was created by version {major}"
    found = _machines_postgresql()
    if found and (major is None or major in found):
        return found[major or max(found)]
    name = f"postgresql-{major}" if major else "postgresql"
    raise RuntimeError(
        f"There is no PostgreSQL for this store ({why}): install one (Debian: apt install {name}),"
        " or set DATABASE_URL."
    )


@cache
def redis_server() -> Path:
    """The program redis-server. Raises RuntimeError, which says what to install."""
    why = fetch(FETCHED, PACKAGES)
    if not why:
        return FETCHED / "bin/redis-server"
    found = shutil.which("redis-server")
    if found is None:
        raise RuntimeError(
            f"There is no redis-server for this store ({why}): install one (Debian: apt install"
            " redis-server), or set REDIS_URL."
        )
    return Path(found)


@cache
def etcd() -> Path:
    """The program etcd. Raises RuntimeError, which says what to install."""
    why = fetch(ETCD_FETCHED, ETCD_PACKAGES)
    if not why:
        return ETCD_FETCHED / "bin/etcd"
    found = shutil.which("etcd")
    if found is None:
        raise RuntimeError(
            f"There is no etcd for this cluster ({why}): install one (Debian: apt install"
            " etcd-server, then disable its service)."
        )
    return Path(found)


def is_etcd_fetched() -> bool:
    return are_fetched(ETCD_FETCHED, ETCD_PACKAGES)


def fetch(directory: Path, packages: Sequence[str]) -> str:
    """Make sure that conda-forge's packages, and no others, are installed in a directory.

    Why they are not, in a few words; nothing when they are.
    """
    if are_fetched(directory, packages):
        return ""
    command = [*python_command("objstore_site.local.fetch"), str(directory), *packages]
    for _ in range(ATTEMPTS):
        try:
            done = subprocess.run(
                command,
                check=False,
                capture_output=True,
                text=True,
                timeout=FETCHED_WITHIN_S,
                cwd=REPOSITORY,
            )
        except subprocess.TimeoutExpired:
            return f"{CHANNEL} timed out"
        # What it left counts: the library's threads may crash it when all is done, or before.
        if are_fetched(directory, packages):
            return ""
        if done.returncode > 0:
            break
    return (done.stderr.splitlines() or [f"exit code {done.returncode}"])[-1]


def are_fetched(directory: Path = FETCHED, packages: Sequence[str] = PACKAGES) -> bool:
    """Is a directory complete, and made for these very packages?"""
    mark = complete(directory)
    return mark.is_file() and mark.read_text().splitlines() == list(packages)


def complete(directory: Path) -> Path:
    """Written last: without it a directory is what an interrupted fetch left."""
    return directory / "complete"


def _machines_postgresql() -> dict[int, Path]:
    """The directories of programs that the machine has, by major version."""
    found = {}
    on_path = shutil.which("postgres")
    for program in [*DEBIAN.glob("*/bin/postgres"), *([Path(on_path)] if on_path else [])]:
        said = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
        if version := re.match(r"postgres \(PostgreSQL\) (\d+)", said.stdout):
            found[int(version[1])] = program.resolve().parent
    return found
