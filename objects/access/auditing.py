"""Records reads and denials in a bucket's audit trail. The database records changes itself.

Each function returns once its record is durable, and otherwise raises `AuditUnavailable`.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import replace

from buckets.configuration.audit import BucketAudit
from buckets.values import BucketView
from objects.access.requester import Requester
from objects.metadata.audit_records import Backlog
from objects.metadata.found import Found, Question
from objects.store import Store
from objstore_core.base import request_context
from objstore_core.base.errors import StoreError
from objstore_core.base.request_context import RequestContext

# What the names of operations that only read start with.
READS = ("Get", "Head", "List", "Select", "Preview", "Verify")
# Anybody can cause denials and anonymous reads, so they leave the rest of the backlog to others.
_STRANGERS_SHARE = 0.5
_MAX_KEY_LENGTH = 1024
_unrecorded: ContextVar[tuple[str, ...]] = ContextVar("unrecorded", default=())


@contextmanager
def probing(*, is_shown: bool = True) -> Iterator[None]:
    """For the server's own look-ups, whose refusal is not a denial of the client's request.

    An allowed one counts as a read if its result `is_shown`. An error that leaves the block is
    recorded like any other.
    """
    types = ("denial",) if is_shown else ("denial", "read")
    token = _unrecorded.set(_unrecorded.get() + types)
    try:
        yield
    finally:
        _unrecorded.reset(token)


@asynccontextmanager
async def renaming(
    store: Store, who: Requester, bucket: str, source: str, destination: str
) -> AsyncIterator[None]:
    """Record a denial inside the block under both names."""
    try:
        yield
    except StoreError as error:
        if is_denial(error):
            view = (await store.look(Question(None, bucket))).bucket
            ends = {"from": source[:_MAX_KEY_LENGTH], "to": destination[:_MAX_KEY_LENGTH]}
            for key in (source, destination):
                await denial(store, context_of(who), view, error, key, detail={"rename": ends})
        raise


async def read(store: Store, who: Requester, found: Found, action: str, key: str | None) -> None:
    """Record that a read was allowed, if its bucket asks for that."""
    bucket, version = found.bucket, found.version
    if bucket is None or not bucket.plan.audits_reads or "read" in _unrecorded.get():
        return
    detail = {"id": str(version.id)} if version and found.question.key == key else {}
    fields = {"type": "read", "action": action, "key": key, "detail": detail}
    await _add(store, bucket, context_of(who), fields, 1 if who.credential else _STRANGERS_SHARE)


def is_denial(error: BaseException | None) -> bool:
    """Whether the error refuses a credential or what it asked for."""
    if not isinstance(error, StoreError):
        return False
    return error.public.status in (401, 403) or error.code in ("ExpiredToken", "InvalidToken")


async def denial(
    store: Store,
    context: RequestContext,
    bucket: BucketView | None,
    error: BaseException | None,
    key: str | None,
    action: str = "",
    detail: Mapping[str, object] | None = None,
) -> None:
    """Record the error if it is a denial that the bucket asks for, and does not have yet."""
    if bucket is None or not bucket.plan.audits_denials or not is_denial(error):
        return
    assert isinstance(error, StoreError)
    if (bucket.name, key) in error.audited or "denial" in _unrecorded.get():
        return
    fields = {
        "type": "denial",
        "action": action or context.operation,
        "key": key and key[:_MAX_KEY_LENGTH],
        "detail": {"code": error.public.code, **(detail or {})},
    }
    await _add(store, bucket, context, fields, _STRANGERS_SHARE)
    # A record without a key would add nothing to this one.
    error.audited |= {(bucket.name, key), (bucket.name, None)}


def context_of(who: Requester) -> RequestContext:
    """The current context. A CDN's request names its caller only after that was set."""
    context = request_context.current.get() or RequestContext("", "anonymous")
    address = who.client.peer or context.source_address
    if context.principal == "anonymous" and who.found and who.found.caller:
        return replace(context, principal=who.found.caller.key_id, source_address=address)
    return replace(context, source_address=address)


async def _add(
    store: Store,
    bucket: BucketView,
    context: RequestContext,
    fields: Mapping[str, object],
    share: float,
) -> None:
    body = {
        **fields,
        "operation": context.operation,
        "principal": context.principal,
        "request_id": context.request_id,
        "address": context.source_address,
        "origin": context.origin,
    }
    wanted = bucket.plan.audits_reads if fields["type"] == "read" else bucket.plan.audits_denials
    for one in (bucket, bucket.manifest_bucket):
        if one is not None and one.id in wanted:
            named = body if one is bucket else {**body, "segment_bucket": bucket.name}
            backlog = Backlog(one.id, one.documents[BucketAudit.KIND], share)
            await store.audit_records.add(backlog, json.dumps(named))
