"""Authorizing a listing."""

from __future__ import annotations

from buckets.values import BucketView
from objects.access import authorization
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.store import Store


async def authorize_listing(
    store: Store,
    who: Requester,
    operation: str,
    bucket: str,
    prefix: str | None = None,
    delimiter: str | None = None,
    limit: int | None = None,
) -> tuple[Found, BucketView]:
    """None stands for a parameter that the request left out."""
    parameters = Parameters(prefix=prefix, delimiter=delimiter, limit=limit)
    found = await authorization.authorize(store, who, operation, bucket, None, parameters)
    assert found.bucket is not None
    return found, found.bucket
