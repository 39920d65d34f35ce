"""A bucket's lifecycle rules. S3 sends their minimum size for transitions in a header."""

from __future__ import annotations

import asyncio

from buckets.configuration.lifecycle import LifecycleConfiguration
from objects.services import buckets as bucket_service
from objects.store import Store
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes.lifecycle import lifecycle_result, parse_lifecycle
from objstore_api.s3.wire import XML, Call, Header, Reply
from objstore_core.base.errors import NoSuchLifecycleConfiguration

_MINIMUM = "x-amz-transition-default-minimum-object-size"


async def get(call: Call, store: Store) -> Reply:
    lifecycle = (await shown_bucket(call, store)).configuration.get(LifecycleConfiguration)
    if lifecycle is None:
        raise NoSuchLifecycleConfiguration(bucket_name=call.bucket)
    return Reply(200, [XML, *_minimum_header(lifecycle)], lifecycle_result(lifecycle))


async def put(call: Call, store: Store) -> Reply:
    body = await read_document(call)
    lifecycle = await asyncio.to_thread(parse_lifecycle, body, call.headers.get(_MINIMUM) or None)
    await bucket_service.configure(store, call.who, bucket_name(call), lifecycle)
    return Reply(200, _minimum_header(lifecycle), b"")


async def delete(call: Call, store: Store) -> Reply:
    await bucket_service.unconfigure(store, call.who, bucket_name(call), LifecycleConfiguration)
    return Reply(204, body=None)


def _minimum_header(lifecycle: LifecycleConfiguration) -> list[Header]:
    """S3 has one value for all rules, so it is shown only if they agree."""
    first, *others = {rule.transition_minimum for rule in lifecycle.rules}
    return [] if first is None or others else [(_MINIMUM.encode(), first.encode())]
