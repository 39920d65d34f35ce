"""The start banner's statement of which failures a store on this machine survives."""

from __future__ import annotations

from collections.abc import Sequence

from core.wording import counted
from storage_nodes.policy import StoragePolicy


def describe_durability(policy: StoragePolicy, devices: Sequence[int]) -> str:
    """A few lines about new buckets; `devices` has the device number of each drive present."""
    count = len(devices)
    lines = [f"New buckets use {policy.name} on {counted(count, 'drive')}."]
    if count < policy.width:
        lines.append(f"That policy needs {counted(policy.width, 'drive')}: add or replace drives.")
        policy = policy.staged()
    losses = min(policy.width, count) - policy.needed
    if losses < 1:
        lines.append("There is no redundancy: if a drive fails, its data is lost.")
        if count > 1:
            lines.append("Set --default-policy to keep more than one copy.")
        return "\n".join(lines)
    lines.append(f"Their data survives the loss of {counted(losses, 'drive')}.")
    if (at_first := policy.copies_fast - 1) < losses:
        lines.append(f"Recently written objects survive the loss of at least {at_first}.")
    file_systems = len(set(devices))
    if file_systems == 1:
        lines.append("All drives are on one disk: nothing survives the loss of that disk.")
    elif file_systems < count:
        lines.append(f"The drives share {file_systems} disks: one failure can take several drives.")
    return "\n".join(lines)
