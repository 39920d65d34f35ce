"""The memory and cores that this process may use, under either version of cgroups."""

from __future__ import annotations

import math
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

CGROUP_ROOT = Path("/sys/fs/cgroup")
MEMBERSHIP = Path("/proc/self/cgroup")
MEMINFO = Path("/proc/meminfo")


def memory_bytes(cgroup: Path = CGROUP_ROOT, membership: Path = MEMBERSHIP) -> int:
    """The lowest limit of this process's cgroup and its ancestors, or the machine's memory."""
    groups = _groups("memory", cgroup, membership)
    return min([_machine_bytes(), *(limit for group in groups for limit in _memory_limits(group))])


def has_own_memory_limit(cgroup: Path = CGROUP_ROOT, membership: Path = MEMBERSHIP) -> bool:
    """Whether `memory_bytes` is the limit of this very container or service, not a shared one."""
    own = _groups("memory", cgroup, membership)[0]
    return memory_bytes(cgroup, membership) in _memory_limits(own)


def cores(cgroup: Path = CGROUP_ROOT, membership: Path = MEMBERSHIP) -> int:
    """The cores that this process may run on, or its CPU quota, rounded up, if that is lower."""
    counts = [len(os.sched_getaffinity(0))]
    for group in _groups("cpu", cgroup, membership):
        for names in (["cpu.max"], ["cpu.cfs_quota_us", "cpu.cfs_period_us"]):
            with suppress(OSError, ValueError):  # absent, or "max"
                words = " ".join((group / name).read_text() for name in names).split()
                quota_us, period_us = map(int, words)
                if quota_us > 0:
                    counts.append(math.ceil(quota_us / period_us))
    return min(counts)


def _machine_bytes() -> int:
    """LXC shows a container's limit only in /proc/meminfo, which `sysconf` does not read."""
    physical_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    with suppress(OSError):
        if total := re.search(r"^MemTotal:\s+([1-9]\d*) kB", MEMINFO.read_text(), re.MULTILINE):
            return min(physical_bytes, int(total[1]) << 10)
    return physical_bytes


def _memory_limits(group: Path) -> Iterator[int]:
    # Above `memory.high`, the kernel throttles a process almost to a standstill.
    for name in ("memory.max", "memory.high", "memory.limit_in_bytes"):
        with suppress(OSError, ValueError):  # absent, or "max"
            yield int((group / name).read_text())


def _groups(controller: str, cgroup: Path, membership: Path) -> list[Path]:
    """The directories of this process's cgroup and of its visible ancestors, innermost first."""
    paths: dict[str, str] = {}
    with suppress(OSError, ValueError):
        for line in membership.read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            paths |= dict.fromkeys(controllers.split(","), path)
    # Version 1 has a hierarchy for each controller; that of version 2 has no name.
    hierarchy = controller if os.path.isdir(cgroup / controller) else ""
    root, parts = cgroup / hierarchy, Path(paths.get(hierarchy, "/")).parts[1:]
    # A container without a cgroup namespace sees the host's path, but only its own subtree.
    while parts and (".." in parts or not os.path.isdir(root.joinpath(*parts))):
        parts = parts[1:]
    return [root.joinpath(*parts[:depth]) for depth in range(len(parts), -1, -1)]
