"""Where the clients are that do not live in the test environment, and how they come there:
`python -m tests.clients.installed NAME...`.

Here: npm packages, the environment of s3fs, programs of conda-forge. Not here: the clients of
requirements/test.txt and requirements/clients.txt, which pip installs.

Promise: nothing outside `.venv/clients` is changed. A client that cannot be had is named loudly
here, and again by its skipped tests.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
import venv
from collections.abc import Sequence
from pathlib import Path

import pytest

from objstore_site.embedded import programs
from tests.support.repository import REPOSITORY

PROGRAMS = REPOSITORY / "tests" / "clients" / "programs"
HOME = REPOSITORY / ".venv" / "clients"

S3FS_PYTHON = HOME / "s3fs" / "bin" / "python"
NODE_MODULES = HOME / "npm" / "node_modules"
TRINO = HOME / "trino"
TRINO_PACKAGES = ["trino-server ==434"]

_INSTALL_WITHIN_S = 600


def program(name: str) -> Path:
    """A program this machine has, or the one fetched for these tests; a skipped test without."""
    found = _found(name)
    if found is None:
        pytest.skip(f"NOT TESTED: {name} is not on this machine, and conda-forge gave none")
    return found


def install_s3fs() -> None:
    """An environment of its own: aiobotocore wants another botocore than boto3 and awscli do."""
    install_environment("s3fs")


def install_environment(name: str) -> None:
    """A virtual environment with the packages of requirements/clients-NAME.txt."""
    requirements = REPOSITORY / "requirements" / f"clients-{name}.txt"
    python = HOME / name / "bin" / "python"
    if python.exists() and _is_newer(HOME / name / ".installed", requirements):
        return
    venv.create(HOME / name, clear=True)
    ours = (sys.executable, "-m", "pip", "--python", python)
    _run(*ours, "install", "-q", "--prefer-binary", "-r", requirements)
    (HOME / name / ".installed").touch()


def install_sdk() -> None:
    """aws-sdk-js v3, as its lock names it."""
    target = (HOME / "npm").resolve()  # npm takes a prefix behind a symlink for another package
    lock = PROGRAMS / "package-lock.json"
    if _is_newer(target / ".installed", lock):
        return
    target.mkdir(parents=True, exist_ok=True)
    for name in ("package.json", "package-lock.json"):
        shutil.copy(PROGRAMS / name, target / name)
    _run("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", target)
    (target / ".installed").touch()


def install_program(name: str) -> None:
    """One of conda-forge's, unless the machine has its own."""
    if _found(name) is None and (why := programs.fetch(HOME / name, [name])):
        raise OSError(why)


def install_trino() -> None:
    """conda-forge's Trino, which comes with a JDK and Iceberg's Java library."""
    if why := programs.fetch(TRINO, TRINO_PACKAGES):
        raise OSError(why)


def main(names: Sequence[str]) -> int:
    """Get these; the exit code says whether one is missing."""
    missing = [name for name in names if not _is_there(name)]
    return 1 if missing else 0


def _is_there(name: str) -> bool:
    try:
        if name in ("s3fs", "analytics"):
            install_environment(name)
        elif name == "aws-sdk-js":
            install_sdk()
        elif name == "trino":
            install_trino()
        else:
            install_program(name)
    except (OSError, subprocess.SubprocessError) as failure:
        sys.stderr.write(f"NOT TESTED: {name} cannot be had on this machine: {failure}\n")
        return False
    return True


def _found(name: str) -> Path | None:
    ours = HOME / name / "bin" / name
    on_path = shutil.which(name)
    return Path(on_path) if on_path else ours if ours.exists() else None


def _is_newer(stamp: Path, source: Path) -> bool:
    return stamp.exists() and stamp.stat().st_mtime >= source.stat().st_mtime


def _run(*command: str | Path) -> None:
    subprocess.run([str(word) for word in command], check=True, timeout=_INSTALL_WITHIN_S)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
