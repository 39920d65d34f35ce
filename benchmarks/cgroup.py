"""A memory limit as a container has it: a cgroup below this process's own. It needs root."""

from __future__ import annotations

import os
import re
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

_ROOT = Path("/sys/fs/cgroup")
_ENTER = (
    "import os, pathlib, sys; pathlib.Path(sys.argv[1]).write_text('0');"
    " os.execv(sys.argv[2], sys.argv[2:])"
)


@dataclass(frozen=True)
class Cgroup:
    """`events` is the file that counts kills."""

    path: Path
    events: str

    @property
    def prefix(self) -> list[str]:
        """Runs the command that follows inside it."""
        return [sys.executable, "-c", _ENTER, str(self.path / "cgroup.procs")]

    def kills(self) -> int:
        """How many processes the OOM killer has ended."""
        return int(re.findall(r"oom_kill (\d+)", (self.path / self.events).read_text())[0])


@contextmanager
def limited(size_bytes: int) -> Iterator[Cgroup]:
    """Version 2 allows no limits below a group with processes, so there it is a sibling."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().split())
    name = f"objstore-bench-{os.getpid()}"
    if "memory" in own:
        group = Cgroup(_ROOT / "memory" / own["memory"][1:] / name, "memory.oom_control")
    else:
        group = Cgroup(_ROOT / Path(own[""][1:]).parent / name, "memory.events")
    group.path.mkdir()
    try:
        limit = "memory.limit_in_bytes" if "memory" in own else "memory.max"
        (group.path / limit).write_text(str(size_bytes))
        yield group
    finally:
        deadline = time.monotonic() + 30
        while (group.path / "cgroup.procs").read_text() and time.monotonic() < deadline:
            time.sleep(0.2)
        group.path.rmdir()
