"""What of a version's bytes is known to be on stable storage: the weakest of its segments.

Promise: it claims only what is recorded. An acknowledged copy the owner has not written down yet
counts as the two that every acknowledgement needs.
"""

from __future__ import annotations

from collections.abc import Sequence

from objects.metadata.found import Found
from storage_nodes.located import Located
from storage_nodes.policy import policy


def of(found: Found) -> str:
    """`replicated-2`, `replicated-3`, `coded-N` (N: shards present); `metadata` without bytes.

    Of an object with very many extents it is what was recorded within the last half minute.
    """
    version = found.version
    if version is None:
        return of_locations([])
    long = version.long
    if long is None:
        return of_locations(version.locations)
    if long.durability is None:
        long.durability = of_locations(long.locations)
    return long.durability


def of_locations(locations: Sequence[Located]) -> str:
    """The same for extents that make one body."""
    if not locations:
        return "metadata"
    weakest = locations[0] if len(locations) == 1 else min(locations, key=_losses_survived)
    layout = policy(weakest.policy).layout if weakest.stored_size else weakest.layout
    return f"{layout}-{_present(weakest)}"


def _losses_survived(located: Located) -> int:
    needed = policy(located.policy).needed if located.layout == "coded" else 1
    return _present(located) - needed


def _present(located: Located) -> int:
    amiss = located.amiss or ()
    drives = located.drives
    if located.layout == "coded":
        if not amiss and 0 not in drives:
            return len(drives)
        return sum(1 for index, drive in enumerate(drives) if drive and index not in amiss)
    end = located.offset + (located.record_size or located.length)
    recorded = 0
    for index, length in enumerate(located.confirmed or ()):
        if length >= end and drives[index] and index not in amiss:
            recorded += 1
    return recorded if amiss else max(recorded, policy(located.policy).copies_fast)
