"""Rate limits on the data routes."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from time import monotonic
from typing import Any, Concatenate, ParamSpec
from uuid import UUID

from core.errors import StoreError
from core.observability import metrics
from objects.access import authorization
from objects.metadata.found import Found, Question
from objects.store import Store
from objects.values.client import ClientInfo

P = ParamSpec("P")
Service = Callable[Concatenate[Store, P], Coroutine[Any, Any, Found]]


async def admit(
    store: Store, credential: str, bucket_name: str | None, client: ClientInfo
) -> UUID | None:
    """Count an authenticated request. Returns the bucket's id if it counted against that too.

    The limits are those that the previous request found, which saves a look-up.
    """
    limiter, question = store.limiter, Question(credential, bucket_name)
    limiter.refuse_if_blocked(credential, bucket_name)
    found = store.remembered(question) or await store.look(question)
    caller, bucket = found.caller, found.bucket
    if caller is None:
        return None
    # Strangers must not use up a bucket's allowance.
    is_foreign = bucket is not None and bucket.tenant_id != caller.tenant_id
    if is_foreign and not authorization.explain(found, client, "s3:ListBucket").allowed:
        bucket = None
    await limiter.admit(caller, bucket)
    metrics.rate_accepted.add()
    return None if bucket is None else bucket.id


def observed(service: Service[P]) -> Service[P]:
    """A look-up whose time and errors inform the adaptive limit."""

    async def run(store: Store, /, *args: P.args, **kwargs: P.kwargs) -> Found:
        started, adaptive = monotonic(), store.limiter.adaptive
        try:
            found = await service(store, *args, **kwargs)
        except StoreError as error:
            adaptive.observe(monotonic() - started, error)
            raise
        adaptive.observe(monotonic() - started, None)
        return found

    return run
