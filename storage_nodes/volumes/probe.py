"""Finds the directories that fail or hang, so that a start can leave them out.

They are tried in a child process, because a thread that hangs in a disk keeps its process from
exiting. Hanging paths are passed on in the environment, so that a start waits for each only once.
"""

from __future__ import annotations

import errno
import json
import os
import select
import signal
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from time import monotonic

from objstore_core.base.config import change_environment, environment
from objstore_core.base.io import damaged_files
from storage_nodes.node import spare_identity
from storage_nodes.node.identity import IDENTITY, LOCATION

HANGS = errno.ETIMEDOUT
# Long enough for a hard disk to spin up.
TIMEOUT_S = 15.0
_TOGETHER_S = 1.0
_REMEMBER_S = 120.0
# A failed disk may still list its cached directories, so a drive's or a home's file is read.
# If the file from which it can be renewed is readable, only a sector has failed.
_READ = {IDENTITY: spare_identity.FILE, "drives.json": LOCATION}
_VARIABLE = "STORE_HANGING_PATHS"


def errors(paths: Iterable[Path]) -> dict[Path, int]:
    """The errno of each path that cannot be used. One that does not exist is no failure."""
    remembered = json.loads(environment().get(_VARIABLE, "{}"))
    hanging = {path: until for path, until in remembered.items() if until > monotonic()}
    paths = list(dict.fromkeys(paths))
    found = {path: HANGS for path in paths if any(map(path.is_relative_to, hanging))}
    for path, number in _error_numbers([one for one in paths if one not in found]).items():
        if number is None:
            found[path], hanging[str(path)] = HANGS, monotonic() + _REMEMBER_S
            change_environment({_VARIABLE: json.dumps(hanging)})
        elif number not in (0, errno.ENOENT):
            found[path] = number
    return found


def describe(error_number: int) -> str:
    """A result of `errors` in words."""
    return "It does not respond" if error_number == HANGS else os.strerror(error_number)


def failures(paths: Iterable[Path]) -> dict[Path, str]:
    """`errors` in words, for messages."""
    return {path: describe(number) for path, number in errors(paths).items()}


def responsive(paths: Iterable[Path]) -> list[Path]:
    """The paths that neither fail nor hang."""
    paths = list(paths)
    failed = errors(paths)
    return [path for path in paths if path not in failed]


def forget() -> None:
    """Try the paths that hung again, because another disk may be mounted there now."""
    change_environment({_VARIABLE: None})


def wait_while_frozen(root: int) -> None:
    """Block while the file system of this open drive holds back writes. It changes nothing."""
    with suppress(OSError):  # the name is taken, but the kernel waits before it finds that out
        os.mkdir(IDENTITY, dir_fd=root)


def _error_numbers(paths: list[Path]) -> dict[Path, int | None]:
    """None for a path that hangs. One process tries them all, unless one of them is slow."""
    if len(paths) > 1 and (numbers := _result(*_start(paths), monotonic() + _TOGETHER_S)):
        return dict(zip(paths, numbers, strict=False))
    running = {path: _start([path]) for path in paths}
    deadline = monotonic() + TIMEOUT_S
    answers = {path: _result(*child, deadline) for path, child in running.items()}
    return {path: None if one is None else max(one, default=0) for path, one in answers.items()}


def _start(paths: list[Path]) -> tuple[int, int]:
    reading, writing = os.pipe()
    if pid := os.fork():
        os.close(writing)
        return pid, reading
    try:
        # A child that hangs must hold none of its parent's locks or pipes.
        for descriptor in set(map(int, os.listdir("/proc/self/fd"))) - {writing}:
            with suppress(OSError):
                os.close(descriptor)
        os.write(writing, bytes(map(_error_number, paths)))
    finally:
        os._exit(0)


def _error_number(path: Path) -> int:
    try:
        os.statvfs(path)
        names = os.listdir(path)
        for name in _READ.keys() & names:
            _read_either(path / name, path / _READ[name])
        if IDENTITY in names:
            wait_while_frozen(os.open(path, os.O_RDONLY))
    except OSError as error:
        return error.errno or errno.EIO
    return 0


def _read_either(path: Path, spare: Path) -> None:
    try:
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # reach the disk
            file.read()
    except OSError as error:
        if error.errno not in damaged_files.READ_ERRORS or not damaged_files.read_text(spare):
            raise


def _result(pid: int, pipe: int, deadline: float) -> bytes | None:
    try:
        poller = select.poll()
        poller.register(pipe, select.POLLIN)
        if not poller.poll(max(0.0, deadline - monotonic()) * 1000):
            os.kill(pid, signal.SIGKILL)
            return None
        answer = os.read(pipe, select.PIPE_BUF)
        with suppress(ChildProcessError):
            os.waitpid(pid, 0)
        return answer
    finally:
        os.close(pipe)
