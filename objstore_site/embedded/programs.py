"""The programs of the embedded servers, and where they come from.

Here: conda-forge's builds of PostgreSQL and Redis, kept in the virtual environment, and the
machine's own. Not here: installing them (fetch.py), starting them.

Builds that were fetched come first, because the tests run on them. Next come the machine's own, if
they are recent enough, so that a host without a network does not wait for a download to fail.
"""

from __future__ import annotations

import os
import platform
import re
import secrets
import shutil
import subprocess
import sys
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from time import monotonic

from objstore_core.base import backoff
from objstore_core.base.install_hints import IMAGE_MARKER
from objstore_core.base.io import strict_paths
from objstore_site.system import temporary
from objstore_site.system.installation import REPOSITORY


def install_directory(name: str) -> Path:
    """In the virtual environment, else in the user's home, else among the temporary files."""
    beside, home = Path(sys.prefix) / name, os.path.expanduser("~")
    if strict_paths.exists(beside) or (
        sys.prefix != sys.base_prefix and os.access(sys.prefix, os.W_OK)
    ):
        return beside
    shared = Path(home, ".local/share/objstore")
    if os.path.exists(shared) or os.access(home, os.W_OK):
        return shared / name
    try:
        return temporary.private("programs") / name
    except OSError:  # nothing is writable, which matters only once something must be fetched
        return beside


CHANNEL = "conda-forge"
POSTGRESQL = 16
PACKAGES = (f"postgresql {POSTGRESQL}.*", "redis-server 8.*")
# Who changes the packages changes this name, too: other stores of this clone may run from it.
FETCHED = install_directory("servers")
# With older ones on the machine, the download is tried first.
RECENT_POSTGRESQL, RECENT_REDIS = 15, 7
# Only hosts of a highly available cluster need it.
# Each minor release has a directory of its own, because a member upgrades by one at a time.
ETCD = (3, 4)
ETCD_PACKAGES = (f"etcd {ETCD[0]}.{ETCD[1]}.*",)
ETCD_FETCHED = FETCHED.with_name(f"servers-etcd-{ETCD[0]}.{ETCD[1]}")
# The minor releases whose options are known.
ETCD_SUPPORTED = ((3, 4), (3, 5), (3, 6), (3, 7))
FETCHED_WITHIN_S = 900
ATTEMPTS = 3
_RETRY_S, _MAX_RETRY_S = 10.0, 300.0
# By directory: the failures in a row, the time of the next attempt, and the last reason.
_failed_fetches: dict[Path, tuple[int, float, str]] = {}

# Debian keeps each major version's programs in a directory of its own, off the PATH.
DEBIAN = Path("/usr/lib/postgresql")

# As in (3, 4, 16); empty if unknown.
Version = tuple[int, ...]


@cache
def postgresql(major: int | None) -> Path:
    """The directory of PostgreSQL's programs: of this major version, or for a new database.

    Raises RuntimeError, which says what to install, when there is none.
    """
    if strict_paths.is_file(complete(updated := _postgresql_link(major or POSTGRESQL))):
        return updated.resolve() / "bin"
    if major in {None, POSTGRESQL}:
        if not are_fetched(FETCHED) and (own := _instead_of_download(major)):
            return own
        why = fetch(FETCHED, PACKAGES)
        if not why:
            return FETCHED / "bin"
    else:
        why = f"its database was created by version {major}"
    found = _machines_postgresql()
    if found and (major is None or major in found):
        return found[major or max(found)]
    # Another host may have created the cluster or the backup with its machine's version.
    if major and major != POSTGRESQL and major >= RECENT_POSTGRESQL:
        try:
            _link_postgresql(major, _fetch_postgresql(major))
            return _postgresql_link(major).resolve() / "bin"
        except RuntimeError as error:
            why = str(error)
    name = f"postgresql-{major}" if major else "postgresql"
    raise RuntimeError(
        f"There is no PostgreSQL for this store ({why}): install one (Debian: apt install {name}),"
        " or set DATABASE_URL."
    )


def needs_download() -> bool:
    """Whether a new store would have to fetch its servers."""
    return not are_fetched(FETCHED) and not (_recent_redis() and _instead_of_download(None))


def _instead_of_download(major: int | None) -> Path | None:
    """The machine's PostgreSQL, of another version than ours only if that saves the download."""
    found = _machines_postgresql()
    newest = max(found, default=0)
    if POSTGRESQL in found:
        return found[POSTGRESQL]
    if major is None and newest >= RECENT_POSTGRESQL and _recent_redis():
        return found[newest]
    return None


def _recent_redis() -> Path | None:
    found = shutil.which("redis-server")
    return Path(found) if found and version_of(Path(found)) >= (RECENT_REDIS,) else None


def update_postgresql(major: int) -> tuple[str, str]:
    """Fetch the newest minor release for later starts. Returns the version before and after.

    Running servers keep their programs. Raises RuntimeError, which says why it cannot.
    """
    present = postgresql(major) / "postgres"
    if not present.is_relative_to(FETCHED.parent.resolve()) and not present.is_relative_to(FETCHED):
        raise RuntimeError(f"{present} is the machine's own. Upgrade it with the package manager.")
    before, directory = version_text(present), _fetch_postgresql(major)
    after = version_text(directory / "bin/postgres")
    if parse_version(after) <= parse_version(before):
        shutil.rmtree(directory)
        return before, before
    _link_postgresql(major, directory)
    postgresql.cache_clear()
    return before, after


def _fetch_postgresql(major: int) -> Path:
    """Into a new directory, because conda's programs cannot be moved once they are installed."""
    directory = FETCHED.with_name(f"servers-postgresql-{major}-{secrets.token_hex(4)}")
    why = fetch(directory, (f"postgresql {major}.*",))
    directory.with_suffix(".lock").unlink(missing_ok=True)
    if why:
        shutil.rmtree(directory, ignore_errors=True)
        raise RuntimeError(why)
    return directory


def _link_postgresql(major: int, directory: Path) -> None:
    (draft := directory.with_suffix(".link")).symlink_to(directory.name)
    draft.replace(_postgresql_link(major))


def _postgresql_link(major: int) -> Path:
    return FETCHED.with_name(f"servers-postgresql-{major}")


@cache
def redis_server() -> Path:
    """The program redis-server. Raises RuntimeError, which says what to install."""
    if not are_fetched(FETCHED) and (own := _recent_redis()):
        return own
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
def etcd(minor: Version | None = None) -> Path:
    """The program etcd: of this minor release, or for a new cluster.

    Raises RuntimeError, which says what to install.
    """
    name = ".".join(map(str, wanted := minor or ETCD))
    if wanted not in ETCD_SUPPORTED:
        raise RuntimeError(f"This cluster runs etcd {name}, which this release does not support.")
    directory, packages = FETCHED.with_name(f"servers-etcd-{name}"), (f"etcd {name}.*",)
    earlier = _fetched_unpinned_etcd()
    if not are_fetched(directory, packages) and earlier and version_of(earlier)[:2] == wanted:
        return earlier
    why = _fetch_with_backoff(directory, packages)
    # Upstream's 3.4 exits on arm64 without printing its version. Debian's 3.4 runs there.
    if not why and platform.machine() == "aarch64" and not version_of(directory / "bin/etcd"):
        why = f"{CHANNEL}'s build does not run on arm64"
    if not why:
        return directory / "bin/etcd"
    for found in (earlier, shutil.which("etcd")):
        if found and version_of(Path(found))[:2] in ([minor] if minor else ETCD_SUPPORTED):
            return Path(found)
    if wanted == ETCD and strict_paths.exists(Path(sys.prefix, IMAGE_MARKER)):
        raise RuntimeError("The slim image has no etcd, which failover needs. Use the full image.")
    raise RuntimeError(
        f"There is no etcd {name} for this cluster ({why}): install one (Debian: apt install"
        " etcd-server, then disable its service)."
    )


def unpinned_etcd() -> Path | None:
    """The etcd that release 0.3.0 runs on this machine, which may be of any minor release."""
    found = _fetched_unpinned_etcd() or shutil.which("etcd")
    return Path(found) if found else None


def _fetched_unpinned_etcd() -> Path | None:
    directory = FETCHED.with_name("servers-etcd")
    return directory / "bin/etcd" if strict_paths.is_file(complete(directory)) else None


def is_etcd_fetched() -> bool:
    return are_fetched(ETCD_FETCHED, ETCD_PACKAGES) or _fetched_unpinned_etcd() is not None


def version_of(program: Path) -> Version:
    """What the program says to `--version`."""
    # etcd takes options from ETCD_* variables, and refuses some of them.
    said = subprocess.run(
        [program, "--version"], capture_output=True, text=True, check=False, env={"LC_ALL": "C"}
    )
    return parse_version(said.stdout)


def version_text(program: Path) -> str:
    return ".".join(map(str, version_of(program)))


def parse_version(text: str) -> Version:
    found = re.search(r"\d+(\.\d+)+", text)
    return tuple(map(int, found[0].split("."))) if found else ()


def fetch(directory: Path, packages: Sequence[str]) -> str:
    """Make sure that conda-forge's packages, and no others, are installed in a directory.

    Why they are not, in a few words; nothing when they are.
    """
    if are_fetched(directory, packages):
        return ""
    command = [sys.executable, "-m", "objstore_site.local.fetch", str(directory), *packages]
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


def _fetch_with_backoff(directory: Path, packages: Sequence[str]) -> str:
    """Like `fetch`, for the runner, which asks again every few seconds."""
    failures, retry_at, why = _failed_fetches.get(directory, (0, 0.0, ""))
    if monotonic() < retry_at and not are_fetched(directory, packages):
        return why
    if why := fetch(directory, packages):
        delay_s = backoff.delay_s(failures + 1, _RETRY_S, _MAX_RETRY_S)
        _failed_fetches[directory] = (failures + 1, monotonic() + delay_s, why)
    return why


def are_fetched(directory: Path = FETCHED, packages: Sequence[str] = PACKAGES) -> bool:
    """Is a directory complete, and made for these very packages?"""
    mark = complete(directory)
    return strict_paths.is_file(mark) and mark.read_text().splitlines() == list(packages)


def complete(directory: Path) -> Path:
    """Written last: without it a directory is what an interrupted fetch left."""
    return directory / "complete"


def _machines_postgresql() -> dict[int, Path]:
    """The directories of programs that the machine has, by major version."""
    found = {}
    on_path = shutil.which("postgres")
    for program in [
        *strict_paths.glob(DEBIAN, "*/bin/postgres"),
        *([Path(on_path)] if on_path else []),
    ]:
        said = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
        if version := re.match(r"postgres \(PostgreSQL\) (\d+)", said.stdout):
            found[int(version[1])] = program.resolve().parent
    return found
