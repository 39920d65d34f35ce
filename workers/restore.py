"""Fetches archived versions on request, and drops their local copies when they expire."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from jobs.catalogue import RESTORE
from jobs.step import Step
from objects.maintenance.indexes import RESTORING
from objects.tiers import moves
from workers import moving
from workers.context import Context
from workers.registry import handles


@handles(RESTORE)
def restore(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    moving.require_index("version_restoring")
    is_due = "coalesce((tiering ->> 'restored_until')::bigint, 0) <= extract(epoch FROM now())"
    yield from moving.run(RESTORE, moves.update_restore, cursor, f"{RESTORING} AND {is_due}")
