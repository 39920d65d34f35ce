"""One child process of the runner: started, watched, started again with back-off, stopped.

Promise: a child dies with the runner; what it had started itself (its process group) dies with it.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import socket
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from time import monotonic

from objstore_core.base import backoff
from objstore_core.base.io import strict_paths
from objstore_site.supervision.fork_server import Forked
from objstore_site.supervision.interpreter import Process, Starter

FIRST_BACKOFF_S = 0.5
LONGEST_BACKOFF_S = 30.0
# Having lived this long, a process gets a fresh start.
SETTLED_AFTER_S = 60.0
KILLED_WITHIN_S = 2.0
LOG_KEPT = 64 << 20
# On a small volume, logs must not take the reserve that the database needs once drives are full.
LOG_SHARE_OF_DISK = 1 / 1024
_MIN_LOG_LIMIT = 1 << 20
_ERROR = re.compile(r'^\w*(Error|Exception)\b|"level":"(error|critical)"|cannot|refused')
# What names the class of an error whose sentence is meant for people.
_CLASS = re.compile(r"^(objstore_core\.base\.errors\.\w+: \w+|CommandError): ")
# As Celery's pool and `processes.gateway` log it.
_WORKER_DEATH = re.compile(rb'(?:pid:(?=\d+ exited with)|worker exited.*\bworker"?[:=])(\d+)')
_RECENT_LOG_BYTES = 1 << 20
_TRACEBACK = "Traceback (most recent call last):"


@dataclass
class Child:
    """A Python module with its arguments, and its present process if any."""

    name: str
    command: Sequence[str]
    starter: Starter
    log: Path
    # Processes with the same number are stopped together, smaller numbers first.
    stop_order: int
    process: Process | None = None
    deaths: int = 0
    started_at: float = 0.0
    start_again_at: float = 0.0
    # Where in the log the present process began.
    log_offset: int = 0
    # The processes it runs itself: the gateway's and Celery's workers.
    workers: frozenset[int] = frozenset()
    # Whether it ends idle workers on purpose.
    may_shrink: bool = False
    # Of its last death; negative for a signal.
    exit_code: int | None = None

    def shorten_log(self, most: int = LOG_KEPT) -> None:
        """Shorten the log of the process while it runs."""
        if shorten(self.log, most):
            self.log_offset = 0

    def launch(self) -> None:
        """Put it into service."""
        self.start()

    def descriptors(self) -> list[socket.socket]:
        """The sockets that become readable when it needs the runner's attention."""
        return self.process.descriptors() if isinstance(self.process, Forked) else []

    def start(self) -> None:
        """Start it, its output to its log."""
        if strict_paths.exists(self.log) and self.log.stat().st_size > LOG_KEPT:
            self.log.replace(self.log.with_suffix(".log.1"))
        if not strict_paths.exists(self.log):  # a new modification time would wake the disk
            self.log.touch()
        self.log_offset = self.log.stat().st_size
        self.process = self.starter.start(self.command, self.log)
        self.started_at = monotonic()
        self.start_again_at = 0.0
        self.workers = frozenset()

    def death(self) -> str | None:
        """How it died, told once; what is left of its group is ended and a new start is planned."""
        if self.process is None:
            return None
        code = self.process.poll()
        if code is None:
            return None
        self._kill_group()
        self.process, self.exit_code = None, code
        if monotonic() - self.started_at > SETTLED_AFTER_S:
            self.deaths = 0
        self.start_again_at = monotonic() + self.backoff_s()
        self.deaths += 1
        return f"killed by {signal.Signals(-code).name}" if code < 0 else f"exit code {code}"

    def lost_workers(self) -> list[int]:
        """Workers of its own that ended since the last look; it starts others by itself."""
        if self.process is None:
            return []
        before, self.workers = self.workers, _children(self.process.pid)
        ended = before - self.workers
        return sorted(ended & self._logged_deaths() if ended and self.may_shrink else ended)

    def _logged_deaths(self) -> set[int]:
        """Only their parent knows which workers failed, and which it ended on purpose."""
        with suppress(OSError), self.log.open("rb") as log:
            log.seek(max(self.log_offset, self.log.stat().st_size - _RECENT_LOG_BYTES))
            return set(map(int, _WORKER_DEATH.findall(log.read())))
        return set()

    def backoff_s(self) -> float:
        """How long to wait before the next start."""
        return backoff.delay_s(self.deaths + 1, FIRST_BACKOFF_S, LONGEST_BACKOFF_S)

    def is_due(self) -> bool:
        """Is it time to start it again?"""
        return self.process is None and 0 < self.start_again_at <= monotonic()

    def ask_to_stop(self) -> None:
        """SIGTERM; what comes of it is `finish`'s business."""
        self.start_again_at = 0.0
        if self.process is not None:
            with suppress(ProcessLookupError):
                self.process.terminate()

    def finish(self, *, within_s: float) -> bool:
        """Wait for the end, then kill; False when it had to be killed."""
        if self.process is None:
            return True
        try:
            self.process.wait(max(0.0, within_s))
            politely = True
        except subprocess.TimeoutExpired:
            politely = False
        self._kill_group()
        # A killed process may be stuck in a drive that hangs, or nobody left to tell of its end.
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(KILLED_WITHIN_S)
        self.process = None
        return politely

    def last_words(self) -> str:
        """Why it ended, by its log since its last start: an exception, an error, the last line."""
        try:
            with self.log.open("rb") as log:
                log.seek(self.log_offset)
                lines = log.read().decode(errors="replace").strip().splitlines()
        except OSError:
            return "(no log output)"
        errors = [line for line in lines if _ERROR.search(line)]
        return _plainly((_exceptions(lines) or errors or lines or ["nothing"])[-1])

    def _kill_group(self) -> None:
        assert self.process is not None
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, signal.SIGKILL)


def _children(pid: int) -> frozenset[int]:
    """The processes this one started; none where the kernel does not tell."""
    try:
        return frozenset(map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))
    except OSError:
        return frozenset()


def _exceptions(lines: list[str]) -> list[str]:
    """What ends each traceback: the first line not indented after it, or a JSON line."""
    found = []
    inside = False
    for line in lines:
        if line.startswith(_TRACEBACK):
            inside = True
        elif '"error":"Traceback' in line:
            found.append(line)
        elif inside and not line.startswith(" "):
            found.append(line)
            inside = False
    return found


def _plainly(line: str) -> str:
    """The message of a JSON log line, with the last line of its traceback; other lines as they
    are.
    """
    try:
        found = json.loads(line)
        said, *error = [found["msg"], *str(found.get("error", "")).strip().splitlines()[-1:]]
    except ValueError, KeyError, TypeError:
        return _CLASS.sub("", line)
    return ": ".join([str(said), *(_CLASS.sub("", one) for one in error)])


def shorten(log: Path, most: int = LOG_KEPT) -> bool:
    """Move a long log to `.log.1`: who writes it has it open, so its lines are copied."""
    with suppress(OSError):
        size = log.stat().st_size
        if size > most or (size > _MIN_LOG_LIMIT and size > _share_of_disk(log)):
            with suppress(OSError):  # a full disk needs the space more than the old lines
                shutil.copyfile(log, log.with_suffix(".log.1"))
            os.truncate(log, 0)
            return True
    return False


def _share_of_disk(log: Path) -> float:
    return shutil.disk_usage(log).total * LOG_SHARE_OF_DISK
