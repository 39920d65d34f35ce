"""Reading the bucket whose settings a request asks for."""

from __future__ import annotations

from buckets.values import BucketView
from objects.services import buckets
from objects.store import Store
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.wire import Call


async def shown_bucket(call: Call, store: Store) -> BucketView:
    """The bucket, as far as the request's operation may read it."""
    return await buckets.get(store, call.who, bucket_name(call), call.operation.name)
