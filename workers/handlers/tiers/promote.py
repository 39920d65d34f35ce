"""Queues INTELLIGENT_TIERING versions that were read for the frequent level."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from objects import blocking
from objects.services.tiers.access import promotion
from objstore_core.jobs.catalogue import PROMOTE
from objstore_core.jobs.step import Step
from workers.runtime.context import Context
from workers.runtime.registry import handles

_FIRST = UUID(int=0)


@handles(PROMOTE)
def promote(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Buckets take turns with a page each. The cursor is the bucket of the last page."""
    after, done = UUID(cursor) if cursor else _FIRST, 0
    while bucket_id := promotion.next_bucket(after) or promotion.next_bucket(_FIRST):
        chosen = promotion.claim(bucket_id)
        blocking.call(promotion.promote, chosen)
        promotion.settle([one.id for one in chosen])
        after, done = bucket_id, done + len(chosen)
        yield Step(done=done, cursor=str(after))
