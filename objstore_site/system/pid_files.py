"""Finds a server from its pid file, whose pid may since have been given to another process."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import psutil

from objstore_site.system import privileges


def named_process(file: Path) -> psutil.Process | None:
    """Whichever live process has the pid now; None also for a missing or damaged file."""
    try:
        process = psutil.Process(int(file.read_bytes().split()[0]))
        return None if process.status() == psutil.STATUS_ZOMBIE else process
    except OSError, ValueError, IndexError, psutil.Error:
        return None


def owner(file: Path, program: str) -> psutil.Process | None:
    """The process that the file names, if it runs `program` in the file's directory."""
    process = named_process(file)
    return process if process and runs_in(process, program, file.parent) else None


def runs_in(process: psutil.Process, program: str, directory: Path) -> bool | None:
    """Whether it runs `program` in this directory; None if we may not inspect the process."""
    try:
        return program in process.name() and has_working_directory(process, directory)
    except PermissionError:
        return None
    except OSError, psutil.Error:
        return False


def has_working_directory(process: psutil.Process, directory: Path) -> bool | None:
    """Compares inodes, because another container may have another volume at the same path."""
    expected, link = directory.stat(), f"/proc/{process.pid}/cwd"
    try:
        return os.path.samestat(expected, os.stat(link))
    except PermissionError:
        if os.geteuid() != 0 or process.uids().effective != expected.st_uid:
            return None
    # Root in a container usually lacks CAP_SYS_PTRACE, but the server's own account may look.
    account = privileges.Account(uid=expected.st_uid, gid=process.gids().effective)
    try:
        found = subprocess.check_output(
            ["stat", "-L", "-c", "%d %i", link],
            stderr=subprocess.DEVNULL,
            env={"PATH": os.defpath},
            preexec_fn=privileges.becoming(
                account, [directory / "x", Path(__file__)], at_parents_death=signal.SIGKILL
            ),
            timeout=5,
        )
    except OSError, subprocess.SubprocessError:
        return None
    return found == b"%d %d\n" % (expected.st_dev, expected.st_ino)
