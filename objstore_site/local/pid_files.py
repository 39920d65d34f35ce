"""Finds a server from its pid file, whose pid may since have been given to another process."""

from __future__ import annotations

from pathlib import Path

import psutil


def named_process(file: Path) -> psutil.Process | None:
    """Whichever live process has the pid now; None also for a missing or damaged file."""
    try:
        process = psutil.Process(int(file.read_bytes().split()[0]))
        return None if process.status() == psutil.STATUS_ZOMBIE else process
    except (OSError, ValueError, IndexError, psutil.Error):
        return None


def owner(file: Path, program: str) -> psutil.Process | None:
    """The process that the file names, if it runs `program` in the file's directory."""
    process = named_process(file)
    return process if process and runs_in(process, program, file.parent) else None


def runs_in(process: psutil.Process, program: str, directory: Path) -> bool | None:
    """Whether it runs `program` in this directory; None if we may not inspect the process."""
    try:
        # By inode, because another container may have another volume at the same path.
        return program in process.name() and directory.samefile(f"/proc/{process.pid}/cwd")
    except PermissionError:
        return None
    except (OSError, psutil.Error):
        return False
