"""Runs the stores of tests on earlier releases, which come from the git history."""

import compileall
import fcntl
import re
import subprocess
import sys
from pathlib import Path

import pytest

from objstore_site.embedded import programs
from tests.support.repository import REPOSITORY


def check_out(release, directory):
    archive = subprocess.run(
        ["git", "archive", release], cwd=REPOSITORY, capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip(f"This checkout lacks the history of release {release}.")
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    compileall.compile_dir(directory, rx=re.compile(f"^{directory}/tests/"), quiet=1)


def install_as_released(release, directory):
    """Return a Python 3.11 with the libraries that the release pinned, and our servers."""
    with Path(sys.prefix, "releases.lock").open("w") as lock:  # other workers install them too
        fcntl.flock(lock, fcntl.LOCK_EX)
        return _install(release, directory)


def _install(release, directory):
    base, environment = Path(sys.prefix, "python-3.11"), Path(sys.prefix, f"release-{release}")
    python = environment / "bin/python"
    assert not programs.fetch(base, ["python 3.11.*"])
    subprocess.run([base / "bin/python", "-m", "venv", environment], check=True)
    pins = directory / "requirements/base.txt"
    subprocess.run(
        [python, "-m", "pip", "install", "-q", "--prefer-binary", "-r", pins], check=True
    )
    programs.etcd()
    unpinned = programs.FETCHED.with_name("servers-etcd")  # where 0.3.0 keeps it
    assert not programs.fetch(unpinned, ["etcd 3.*"])
    for servers in (programs.FETCHED, programs.ETCD_FETCHED, unpinned):
        if not (link := environment / servers.name).exists():
            link.symlink_to(servers)
    # 0.5.0 needs this name, which conda-forge's builds lack.
    (directory / "sitecustomize.py").write_text("import socket\nsocket.TCP_NOTSENT_LOWAT = 25\n")
    return str(python)


def run_from(host, directory, python=sys.executable):
    host.directory = directory
    host.run_command[0] = host.manage_command[0] = python
    host._settings["PYTHONPATH"] = str(directory)
