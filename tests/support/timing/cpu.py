"""The CPU time of a process and all its descendants, sampled from /proc.

`getrusage` counts a child only once its parent has waited for it. That misses servers that are
still running, and every process of a store that was killed.
"""

import os
import re
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from benchmarks.processes import UNNAMED, role_of

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_COMMAND = re.compile(r"(manage\.py|bin/objstore) (?!run|serve)")


@dataclass
class _Process:
    name: str
    parent: int
    started: int
    own: int
    reaped: int
    branch: int = 0


class CpuMeter:
    """A branch is a child of the root process with all that it started, including orphans."""

    def __init__(self, root):
        self._root = root
        self._known = {}
        self._unrelated = set()

    def sample(self):
        """The CPU seconds since the last call, by the branch's pid and the kind of process."""
        before, now = self._known, self._descendants()
        alive = {
            pid for pid in before.keys() & now.keys() if before[pid].started == now[pid].started
        }
        # A parent's figure for reaped children includes what earlier samples have seen of them.
        counted = Counter()
        for pid in before.keys() - alive:
            ancestor = before[pid].parent
            while ancestor in before and ancestor not in alive:
                ancestor = before[ancestor].parent
            counted[ancestor] += before[pid].own + before[pid].reaped
        used = Counter()
        for pid, process in now.items():
            own, reaped = process.own, process.reaped - counted[pid]
            if pid in alive:
                own, reaped = own - before[pid].own, reaped - before[pid].reaped
            if own or reaped > 0:
                kind = _kind(pid, process.name)
                used[process.branch, kind] += own / _TICKS_PER_S
                kind = kind if kind == "postgres" else "short-lived"
                used[process.branch, kind] += max(reaped, 0) / _TICKS_PER_S
        self._known = now
        return +used

    def _descendants(self):
        pids = {int(name) for name in os.listdir("/proc") if name.isdigit()}
        self._unrelated &= pids
        read = {pid: process for pid in pids - self._unrelated if (process := _read(pid))}
        found = {}
        for pid, process in sorted(read.items(), key=lambda pair: (pair[1].started, pair[0])):
            earlier = self._known.get(pid)
            if earlier and earlier.started == process.started:
                process.branch = earlier.branch
            elif self._root in (pid, process.parent):
                process.branch = pid
            elif process.parent in found:
                process.branch = found[process.parent].branch
            else:
                self._unrelated.add(pid)
                continue
            found[pid] = process
        return found


def _read(pid):
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            head, _, tail = file.read(1024).rpartition(b")")
    except OSError:
        return None
    fields = tail.split()
    user, system, children_user, children_system = map(int, fields[11:15])
    return _Process(
        name=head.partition(b"(")[2].decode(errors="replace"),
        parent=int(fields[1]),
        started=int(fields[19]),
        own=user + system,
        reaped=children_user + children_system,
    )


def _kind(pid, name):
    if not name.startswith(("python", "objstore", "[", "gunicorn")):
        return name
    try:
        command = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").replace("\0", " ")
    except OSError:
        return name
    if known := re.search(r"^\[(pytest)| -m (pytest|patroni|awscli)", command):
        return known[1] or known[2]
    if "exec(eval(" in command:  # how xdist starts a worker
        return "pytest"
    if _COMMAND.search(command):
        return "command"
    return name if (role := role_of(command)) == UNNAMED else role
