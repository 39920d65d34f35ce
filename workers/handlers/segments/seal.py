"""Closes pack segments whose owner does not renew its lease any more.

The state flips first: from then on no commit of new bytes can follow, whatever the owner still
does. The segment then reaches to its last committed extent.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.base.failpoints import declare
from objstore_core.jobs.catalogue import SEAL
from objstore_core.jobs.step import Step
from storage_nodes.maintenance import layouts
from workers.runtime.context import Context
from workers.runtime.registry import handles

BATCH = 100

FOUND = declare("seal.found", point="C15", doc="a lease has run out, the segment is still open")


@handles(SEAL)
def seal(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Seal until none is left."""
    sealed = 0
    while found := layouts.leases_run_out(BATCH):
        before = sealed
        for segment_id, epoch in found:
            FOUND.hit()
            sealed += layouts.seal(segment_id, epoch)
            yield Step(done=sealed)
        if len(found) < BATCH or sealed == before:
            return
