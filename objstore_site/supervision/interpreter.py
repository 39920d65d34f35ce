"""A Python module as a process: `python -m MODULE ARGUMENTS`, its output in a log.

Promise: the process leads a session of its own, and dies with the one that started it.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Protocol

from objstore_site.system import privileges


class Process(Protocol):
    """What is asked of a running one: a part of `subprocess.Popen`."""

    @property
    def pid(self) -> int: ...

    def poll(self) -> int | None: ...

    def wait(self, timeout: float | None = None) -> int: ...

    def terminate(self) -> None: ...


class Starter(Protocol):
    """A way to start one: `command` is the module and its arguments."""

    def start(self, command: Sequence[str], log: Path) -> Process: ...


@dataclass(frozen=True, kw_only=True)
class Interpreter:
    """The plain way: a new interpreter, which loads everything itself."""

    environment: Mapping[str, str]
    directory: Path

    def start(
        self, command: Sequence[str], log: Path, stdin: int | IO[bytes] = subprocess.DEVNULL
    ) -> subprocess.Popen[bytes]:
        with log.open("ab") as output:
            return subprocess.Popen(
                [sys.executable, "-m", *command],
                stdin=stdin,
                stdout=output,
                stderr=output,
                cwd=self.directory,
                env=dict(self.environment),
                start_new_session=True,
                preexec_fn=privileges.dying_with(os.getpid(), signal.SIGTERM),
            )
