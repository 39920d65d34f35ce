"""Runs a command with a deadline, and ends every process that it started."""

import ctypes
import os
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import psutil

PR_SET_CHILD_SUBREAPER = 36
POLL_S = 0.02
# The time that an interrupted test gets to stop its stores and unmount its file systems.
GRACE_S = 30.0


class Supervisor:
    """Takes over this process's signals and children, so it needs a process of its own."""

    def __init__(self) -> None:
        self.is_interrupted = False
        # Servers leave the command's process group, and may outlive their parents.
        if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
            raise OSError(ctypes.get_errno(), "Cannot become a subreaper")
        signal.signal(signal.SIGINT, self._interrupt)
        signal.signal(signal.SIGTERM, self._interrupt)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup
            signal.signal(signal.SIGHUP, self._interrupt)

    def run(
        self, command: Sequence[str], environment: Mapping[str, str], log: Path, timeout_s: float
    ) -> int | None:
        """Return the exit status, or None after a time-out or an interruption."""
        with log.open("wb") as output:
            process = subprocess.Popen(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        try:
            deadline = time.monotonic() + timeout_s
            while _is_running(process):
                if self.is_interrupted or time.monotonic() >= deadline:
                    _ask_to_stop(process)
                    return None
                time.sleep(POLL_S)
            return process.returncode
        finally:
            _kill_descendants(process)

    def _interrupt(self, *_: object) -> None:
        self.is_interrupted = True


def _is_running(process: subprocess.Popen[bytes]) -> bool:
    _reap(process)
    return process.returncode is None


def _reap(process: subprocess.Popen[bytes]) -> None:
    """Collect adopted children too: tests wait for the processes that they kill to disappear."""
    with suppress(ChildProcessError):
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            if ended[0] == process.pid:
                process.returncode = os.waitstatus_to_exitcode(ended[1])


def _ask_to_stop(process: subprocess.Popen[bytes]) -> None:
    os.killpg(process.pid, signal.SIGINT)
    deadline = time.monotonic() + GRACE_S
    while _is_running(process) and time.monotonic() < deadline:
        time.sleep(POLL_S)


def _kill_descendants(process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + 60
    while descendants := psutil.Process().children(recursive=True):
        if time.monotonic() >= deadline:
            raise TimeoutError(f"These processes survived SIGKILL: {descendants}")
        for descendant in descendants:
            with suppress(psutil.NoSuchProcess):
                descendant.kill()
        time.sleep(POLL_S)
        _reap(process)
