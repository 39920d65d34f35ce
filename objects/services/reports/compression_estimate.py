"""The dry run of compression: what it would save, from samples. For operators only."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from uuid import UUID

from objects import blocking
from objects.store import Store
from objstore_core.base.errors import NotEnoughShards, StoreError
from objstore_core.django_helpers import statements
from storage_nodes.cluster.compression import KEPT, UNTRIED
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import SegmentRow

_POINTS = 100
_TIMEOUT_S = 20.0
# The segments at evenly spaced points of all pending bytes, and how many points each has.
_CHOSEN = f"""
SELECT id, points, total FROM (
    SELECT id, total, div(reach * {_POINTS}, total) - div((reach - size) * {_POINTS}, total) points
      FROM (SELECT id, size, sum(size) OVER (ORDER BY id) AS reach, sum(size) OVER () AS total
              FROM segment WHERE {KEPT} AND {UNTRIED} AND size > 0) pending
) weighted WHERE points > 0
"""


def estimate() -> dict[str, int]:
    """Sizes are without parity or copies. Raises `NotEnoughShards` if no sample can be read."""
    chosen = statements.rows(_CHOSEN)
    if not chosen:
        return {"pending_bytes": 0, "sampled_segments": 0, "saving_bytes": 0}
    points, total = {row[0]: int(row[1]) for row in chosen}, int(chosen[0][2])
    rows = layouts.segments(f"id = ANY (%s) AND {UNTRIED} ORDER BY uuid_hash(id)", list(points))
    savings = blocking.call(_savings, rows)
    if not savings:
        raise NotEnoughShards("No sample could be read. Check that the nodes are running.")
    saved = sum(points[one] * saving for one, saving in savings.items())
    return {
        "pending_bytes": total,
        "sampled_segments": len(savings),
        "saving_bytes": int(total * saved / sum(points[one] for one in savings)),
    }


async def _savings(store: Store, rows: Sequence[SegmentRow]) -> dict[UUID, float]:
    """The fraction saved in each segment that can be read in time."""
    from storage_nodes.maintenance import compressor  # noqa: PLC0415  loads zstd

    found = {}
    with suppress(TimeoutError):
        async with asyncio.timeout(_TIMEOUT_S):
            for row in rows:
                with suppress(StoreError, OSError):
                    ratio = await compressor.sampled_ratio(row, store.segments.fleet.store)
                    found[row.id] = 1 - ratio if ratio <= compressor.MAX_RATIO else 0.0
                await asyncio.sleep(0)  # cached reads do not yield to other requests
    return found
