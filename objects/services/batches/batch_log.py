"""Adds the items of a batch to the access logs of their buckets."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from buckets.values import BucketView
from core import request_context
from core.errors import StoreError
from objects.access.requester import Requester
from objects.access_logs.records import Record
from objects.metadata.found import Question
from objects.services.access_logs import delivery
from objects.services.batches.batch_plan import Item
from objects.store import Store


async def log_items(
    store: Store, who: Requester, outcomes: Sequence[tuple[Item, StoreError | None]]
) -> None:
    """One record for each item's key, and one more for its destination."""
    context = request_context.current.get() or request_context.RequestContext("")
    buckets: dict[str, BucketView | None] = {}
    for item, error in outcomes:
        operation = f"BATCH.{item.operation.upper()}.OBJECT"
        places = {item.destination: f"{operation}_PUT", (item.bucket, item.key): operation}
        for (name, key), shown in places.items():
            if name not in buckets:
                buckets[name] = None
                with suppress(StoreError):  # the log must not hide the batch's results
                    buckets[name] = (await store.look(Question(None, name))).bucket
            if (bucket := buckets[name]) is not None and delivery.is_logged(bucket):
                record = Record(
                    operation=shown,
                    status=error.public.status if error else 200,
                    request_id=context.request_id,
                    peer=who.client.peer,
                    requester=context.principal,
                    key=key,
                    error_code=error.public.code if error else None,
                    version_id=item.version_id if shown == operation else None,
                )
                delivery.add(store, bucket, record)
