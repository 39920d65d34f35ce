"""Moves the versions that a lifecycle rule, a PUT or a permanent restore has queued."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from jobs.catalogue import TRANSITION
from jobs.step import Step
from objects.maintenance.indexes import MOVING
from objects.tiers import moves
from workers import moving
from workers.context import Context
from workers.registry import handles


@handles(TRANSITION)
def transition(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    moving.require_index("version_moving")
    yield from moving.run(TRANSITION, moves.transition, cursor, MOVING)
