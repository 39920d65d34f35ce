"""Deletes the remote copies that no version needs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from core.errors import TierUnavailable
from jobs.catalogue import COLLECT_REMOTE
from jobs.step import Step
from objects.tiers import copies
from workers.context import Context
from workers.registry import handles


@handles(COLLECT_REMOTE)
def collect_remote(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """A tier that fails is skipped until the next pass."""
    copies.release_abandoned()
    done, after, failed = cursor or (0, str(UUID(int=0)), [])
    for copy in copies.deletable(UUID(after)):
        if copy.tier_id not in failed:
            try:
                copies.delete(copy)
                done += 1
            except TierUnavailable:  # logged and counted by the tier
                failed = [*failed, copy.tier_id]
        yield Step(done=done, cursor=[done, str(copy.id), failed])
