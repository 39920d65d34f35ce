"""Admitting an authenticated call, and what follows when its key or bucket changes under it.

Services decide whether the call is allowed. This adds what only S3 has: the secret that made the
signature, and the expected owner.
"""

from __future__ import annotations

from typing import Protocol

from objects.access.requester import Requester
from objects.metadata.found import Found, Question
from objects.services import admission
from objects.store import Store
from objstore_api.s3.wire import Call
from objstore_core.base.errors import (
    AccessDenied,
    InvalidAccessKeyId,
    SignatureDoesNotMatch,
    StoreError,
    UnknownOutcome,
)
from objstore_core.base.io.streams import SMALL, Whole

# These commit nothing that could be decided once more.
_READS = frozenset({"GET", "HEAD"})
_OWNER = "x-amz-expected-bucket-owner"
_DIGITS = 9  # more than a small body's length has


class Looks(Protocol):
    """What deciding anew needs of a store."""

    async def look(self, question: Question) -> Found: ...


def let_go(call: Call) -> None:
    """A call that is over and what was found for it let go of each other.

    Each holds the other for a decision at commit. Left to the collector, the pairs of a second's
    requests stop everything for 50 ms when their turn comes.
    """
    found: Found | None = getattr(call, "found", None)
    if found is not None:
        found.check = None
    if hasattr(call, "who"):
        del call.who


class Recheck:
    """Checks a call's credential and expected owner once more, with fresh findings."""

    __slots__ = ("_call",)

    def __init__(self, call: Call) -> None:
        self._call = call

    def __call__(self, fresh: Found) -> None:
        if self._call.caller is not None:
            if fresh.caller is None:
                raise InvalidAccessKeyId(AWSAccessKeyId=self._call.caller.key_id)
            if fresh.caller.secret != self._call.caller.secret:
                raise SignatureDoesNotMatch(AWSAccessKeyId=self._call.caller.key_id)
            admission.check_standing(fresh.caller)
        check_owner(self._call, fresh)


async def admit(call: Call, store: Store, found: Found, version_id: str | None = None) -> None:
    """Give the call its `who`, apply the rate limits, and refuse it if it cannot be allowed."""
    name = call.operation.name
    call.found, call.who = found, Requester(found.question.access_key, call, found)
    try:
        await admission.admit(store, call.who, call.bucket, name, call.key, version_id)
        check_owner(call, found)
    except AccessDenied as error:
        if found.bucket is not None and name == "HeadBucket":
            # SDKs discover a bucket's region with an anonymous HEAD.
            error.headers = (("x-amz-bucket-region", found.bucket.region),)
        raise
    if call.method not in _READS:
        found.check = Recheck(call)


def check_owner(call: Call, found: Found) -> None:
    """Refuse a call that expects the bucket to belong to another account."""
    expected, bucket = call.headers.get(_OWNER), found.bucket
    is_other = expected is not None and bucket is not None and expected != bucket.account_id
    if is_other and call.operation.name != "CreateBucket":
        raise AccessDenied()


def may_begin_again(call: Call) -> bool:
    """Whether a handler could be called twice: the body, if there is one, is in memory whole."""
    declared = call.headers.get("content-length", "0")
    return (
        "transfer-encoding" not in call.headers
        and declared.isdecimal()
        and len(declared) <= _DIGITS
        and int(declared) <= SMALL
    )


async def reconsider(call: Call, store: Looks, why: StoreError) -> None:
    """A handler refused a call that was admitted upon what is remembered. Returns when that was
    old: the call is admitted anew, and the handler may be called again. Raises `why` otherwise, or
    what the call is refused with by now.
    """
    if not call.operation.rechecked or isinstance(why, UnknownOutcome):
        raise why
    found = call.found
    if not found.is_remembered or found.check is None:
        raise why
    fresh = await store.look(found.question)
    if fresh.decision is found.decision:
        raise why
    fresh.check, found.check = Recheck(call), None
    fresh.check(fresh)
    call.found = call.who.found = fresh
    call.caller = fresh.caller
    if isinstance(call.body, Whole):
        call.body = Whole(call.body.content, call.body.trailer)
