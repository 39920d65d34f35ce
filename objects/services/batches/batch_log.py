"""Adds the items of a batch to the access logs and audit trails of their buckets."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from objects.access import auditing
from objects.access.requester import Requester
from objects.metadata.found import Found, Question
from objects.services import denials
from objects.services.access_logs import recording
from objects.services.batches.batch_plan import Item
from objects.store import Store
from objstore_core.base.errors import StoreError


async def log_items(
    store: Store, who: Requester, outcomes: Sequence[tuple[Item, StoreError | None]]
) -> None:
    """One record for each item's key, and one more for its destination."""
    buckets: dict[str, Found | None] = {}
    for item, error in outcomes:
        operation = f"BATCH.{item.operation.upper()}.OBJECT"
        places = {item.destination: f"{operation}_PUT", (item.bucket, item.key): operation}
        for (name, key), shown in places.items():
            if name not in buckets:
                buckets[name] = await _bucket(store, name)
            if (found := buckets[name]) is not None:
                version_id = item.version_id if shown == operation else None
                recording.add_step(
                    store, who, found, shown, key, version_id=version_id, error=error
                )


async def audit_denials(
    store: Store, who: Requester, outcomes: Sequence[tuple[Item, StoreError | None]]
) -> None:
    """Record each denied item at its source and its destination, or raise."""

    async def record(error: StoreError, bucket: str, key: str) -> None:
        answer = await denials.audited(store, auditing.context_of(who), bucket, error, key)
        if answer is not error:
            raise answer

    await asyncio.gather(
        *(
            record(error, *place)
            for item, error in outcomes
            if error is not None and denials.is_denial(error)
            for place in {item.destination, (item.bucket, item.key)}
        )
    )


async def log_listing(
    store: Store, who: Requester, bucket: str, prefix: str, error: StoreError | None
) -> None:
    """A page of the keys that a prefix operation lists. The record's key is the prefix."""
    if (found := await _bucket(store, bucket)) is not None:
        recording.add_step(store, who, found, "BATCH.LIST.BUCKET", prefix, error=error)


async def _bucket(store: Store, name: str) -> Found | None:
    try:
        return await store.look(Question(None, name))
    except StoreError:  # the log must not hide the batch's results
        return None
