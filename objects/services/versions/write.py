"""PutObject: store a body as the latest version of a key."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from objects.access import authorization
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.engine import writing
from objects.store import Store
from objects.values.draft import Draft, Written
from objects.values.validation import check_object
from objstore_core.base.io.streams import Body


async def put(
    store: Store, who: Requester, bucket: str, key: str, body: Body, draft: Draft
) -> Written:
    """The version is durable and visible when this returns."""
    parameters = Parameters.of_draft(draft)
    found = await authorization.authorize(store, who, "PutObject", bucket, key, parameters)
    authorization.require_acl_accepted(found, draft.acl)
    return await writing.put(store, found, key, body, draft)


async def prepare(
    store: Store, who: Requester, bucket: str, key: str, draft: Draft, *, is_form: bool = False
) -> Callable[[Body], Awaitable[Written]]:
    """`put` in two steps, for an API that must buffer the body. Call the result with it."""
    operation, parameters = "PostObject" if is_form else "PutObject", Parameters.of_draft(draft)
    found = await authorization.authorize(store, who, operation, bucket, key, parameters)
    authorization.require_acl_accepted(found, draft.acl)
    check_object(key, draft)
    return partial(writing.put, store, found, key, draft=draft)
