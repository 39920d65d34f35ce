"""Divides the part of the memory budget that is for body buffers among a host's processes.

Each process works out its own share from the settings, so they need not talk to each other.
`settings/scaling.py` has the settings that follow from the budget.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass

from objstore_core.base.config import Config
from objstore_core.base.host_limits import cores
from objstore_core.base.namespace import JOINED_FILE

__all__ = ["Layout", "cores", "set_layout", "shares", "transfer_bytes"]

_MIB = 1 << 20
_WEIGHTS = {"gateway": 9, "swift": 4, "sftp": 4, "cell": 4, "worker": 3, "console": 2, "node": 1}
# What one transfer at full speed needs.
_MIN_BYTES = dict.fromkeys(_WEIGHTS, 48 * _MIB) | {"node": 8 * _MIB}
# One process cannot keep more than this moving.
_MAX_BYTES = 2048 * _MIB


@dataclass(frozen=True)
class Layout:
    """The role of a process, and what the settings do not say about its neighbours."""

    role: str = "gateway"
    # Whether the role has the budget to itself, as in a pod.
    is_alone: bool = False
    nodes: int = 1
    job_processes: int = 1


_layout = Layout()


def set_layout(layout: Layout) -> None:
    """Called by the entry point of a role. Forked workers inherit it."""
    global _layout
    _layout = layout


def transfer_bytes(config: Config) -> int:
    """The bytes that this process may use for body buffers."""
    return shares(config, _layout).get(_layout.role, _MIN_BYTES["gateway"])


def shares(config: Config, layout: Layout) -> dict[str, int]:
    """The bytes for each process of every role that is on.

    They exceed the total for buffers only if the minimums alone do.
    """
    has_joined = layout.role == "cell" or os.path.exists(config.home / "run" / JOINED_FILE)
    processes = {
        "gateway": config.s3.workers,
        "swift": config.swift.workers if config.swift.port else 0,
        "sftp": config.sftp.workers if config.sftp.port else 0,
        "cell": config.namespace.workers if has_joined else 0,
        "worker": layout.job_processes,
        "console": 1,
        "node": 1 if layout.is_alone else layout.nodes,
    }
    # The rest is for the programs themselves, PostgreSQL, caches and the kernel's socket buffers.
    total_bytes = config.memory.limit * 3 // 8
    if layout.is_alone:
        processes = {layout.role: processes.get(layout.role, 0)}
    else:
        total_bytes += 64 * _MIB  # all roles are rarely at their peak together
    return _divide(total_bytes, {role: count for role, count in processes.items() if count})


def _divide(total_bytes: int, processes: Mapping[str, int]) -> dict[str, int]:
    """By weight. A role that is raised to its minimum takes the difference from the others."""
    neediest_first = sorted(processes, key=lambda r: _WEIGHTS[r] / (processes[r] * _MIN_BYTES[r]))
    weight = sum(_WEIGHTS[role] for role in processes)
    divided = {}
    for role in neediest_first:
        share_bytes = total_bytes * _WEIGHTS[role] // weight // processes[role] // _MIB * _MIB
        divided[role] = min(max(share_bytes, _MIN_BYTES[role]), _MAX_BYTES)
        total_bytes -= divided[role] * processes[role]
        weight -= _WEIGHTS[role]
    return divided
