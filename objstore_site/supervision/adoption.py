"""Hands a forked process over to the runner, so that it outlives the fork server.

The fork server's child forks once more and exits while the runner is a subreaper (prctl(2)). The
grandchild then shares the fork server's memory, but is the runner's own child and dies with it.
"""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from objstore_site.supervision.interpreter import Process
from objstore_site.system import privileges

_PR_SET_CHILD_SUBREAPER = 36
_HANDOVER_S = 30.0
_POLL_S = 0.01
_PID_BYTES = 32


@dataclass
class Adopted:
    """A child that this process did not fork, with the interface of `subprocess.Popen`."""

    pid: int
    returncode: int | None = None

    def poll(self) -> int | None:
        """Its exit code, or None while it runs."""
        if self.returncode is None:
            ended, status = os.waitpid(self.pid, os.WNOHANG)
            if ended:
                self.returncode = os.waitstatus_to_exitcode(status)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Its exit code. `TimeoutExpired` if it still runs after `timeout` seconds."""
        began = time.monotonic()
        while (code := self.poll()) is None:
            if timeout is not None and time.monotonic() - began >= timeout:
                raise subprocess.TimeoutExpired(f"process {self.pid}", timeout)
            time.sleep(_POLL_S)
        return code

    def terminate(self) -> None:
        """Send SIGTERM, unless it has exited."""
        if self.poll() is None:
            os.kill(self.pid, signal.SIGTERM)


def adopt(intermediate: Process, channel: socket.socket) -> Adopted | None:
    """The runner's side. After None, closing `channel` ends the process before it runs anything."""
    channel.settimeout(_HANDOVER_S)
    # Only for this moment, since the runner would not reap any other orphans.
    _set_subreaper(True)
    try:
        channel.send(b"fork")
        adopted = Adopted(int(channel.recv(_PID_BYTES)))
        intermediate.wait(_HANDOVER_S)
        adopted.poll()  # raises unless it is our child now
        channel.send(b"%d" % os.getpid())
    except OSError, ValueError, subprocess.TimeoutExpired:
        return None
    finally:
        _set_subreaper(False)
    return adopted


def leave_parent(channel: socket.socket) -> None:
    """The forked side. Returns only in a new process, whose parent is the runner."""
    with channel:
        if not channel.recv(_PID_BYTES) or os.fork():
            os._exit(0)
        os.setsid()
        channel.send(b"%d" % os.getpid())
        if not (runner := channel.recv(_PID_BYTES)):
            os._exit(1)
    privileges.dying_with(int(runner), signal.SIGTERM)()


@contextmanager
def reaping_orphan() -> Iterator[None]:
    """Process 1 of a container inherits orphans. Reap a dead child that the block leaves."""
    dead = None
    if os.getpid() == 1:
        with suppress(ChildProcessError):
            dead = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    yield
    if dead is not None:
        with suppress(ChildProcessError):
            os.waitpid(dead.si_pid, os.WNOHANG)


def _set_subreaper(is_on: bool) -> None:
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, int(is_on), 0, 0, 0)
