"""What every API does before it answers with an error: audit it, if it is a denial."""

from __future__ import annotations

from buckets.values import BucketView
from objects.access import auditing
from objects.access.auditing import is_denial as is_denial
from objects.access.auditing import probing as probing
from objects.metadata.found import Question
from objects.store import Store
from objstore_core.base.errors import StoreError
from objstore_core.base.names import is_bucket_name
from objstore_core.base.request_context import RequestContext


async def audited(
    store: Store,
    context: RequestContext,
    bucket: BucketView | str | None,
    error: StoreError,
    key: str | None,
) -> StoreError:
    """The error to answer with: this one, or the reason why it could not be recorded.

    Pass the bucket's name only if the request has not looked the bucket up.
    """
    if not is_denial(error):
        return error
    try:
        if isinstance(bucket, str):
            if not is_bucket_name(bucket):
                return error
            bucket = (await store.look(Question(None, bucket))).bucket
        await auditing.denial(store, context, bucket, error, key)
    except StoreError as failure:
        return failure
    return error
