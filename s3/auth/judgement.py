"""What a caller may do to a bucket, and what follows when that has changed under a call.

Here: the bucket's existence, its expected owner, the right to the operation, deciding once more.
Not here: who signed (s3.auth.gate), policies (tenants.access), the check at commit (objects).
"""

from __future__ import annotations

from typing import Protocol

from core import clock
from core.errors import (
    AccessDenied,
    AccountProblem,
    InvalidAccessKeyId,
    NoSuchBucket,
    SignatureDoesNotMatch,
    StoreError,
    UnknownOutcome,
)
from core.io.streams import SMALL, Whole
from objects.metadata.found import Found, Question
from s3.wire import Call, Operation
from tenants import access
from tenants.principal import Caller

# These act on a name that need not be anybody's bucket yet.
_CREATES = frozenset({"CreateBucket"})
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


class Recheck:
    """Decides about a call once more, with fresh findings."""

    __slots__ = ("_call", "_operation")

    def __init__(self, operation: Operation, call: Call) -> None:
        self._operation = operation
        self._call = call

    def __call__(self, fresh: Found) -> None:
        if self._call.caller is not None:
            if fresh.caller is None:
                raise InvalidAccessKeyId(AWSAccessKeyId=self._call.caller.key_id)
            if fresh.caller.secret != self._call.caller.secret:
                raise SignatureDoesNotMatch(AWSAccessKeyId=self._call.caller.key_id)
            check_standing(fresh.caller)
        judge(self._operation, self._call, fresh)


def judge(operation: Operation, call: Call, found: Found) -> None:
    """The bucket is there, belongs to whom the client expects, and the caller may do this to it."""
    bucket = found.bucket
    caller = found.caller if call.signature is not None else None
    if call.bucket is None:
        owner, resource = None, "*"
    else:
        resource = f"arn:aws:s3:::{call.bucket}"
        if call.key is not None:
            resource = f"{resource}/{call.key}"
        if operation.name in _CREATES:
            owner = None  # whose name it is, is for the handler to say
        elif bucket is None:
            raise NoSuchBucket(bucket_name=call.bucket)
        else:
            owner = bucket.tenant_id
            expected = call.headers.get(_OWNER)
            if expected is not None and expected != bucket.account_id:
                raise AccessDenied()
    if operation.action:
        if not access.decide(caller, operation.action, owner, resource).allowed:
            if bucket is not None and operation.name == "HeadBucket":
                # SDKs discover a bucket's region with an anonymous HEAD.
                raise AccessDenied(headers=(("x-amz-bucket-region", bucket.region),))
            raise AccessDenied()
    elif caller is None or (owner is not None and owner != caller.tenant_id):
        raise AccessDenied()  # each key is judged by the handler; a stranger gets no further


def check_standing(caller: Caller) -> None:
    if caller.suspended:
        raise AccountProblem()
    if not caller.may_sign(clock.timestamp()):
        raise InvalidAccessKeyId(AWSAccessKeyId=caller.key_id)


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
    found.check(fresh)
    fresh.check, found.check = found.check, None
    call.found, call.caller = fresh, fresh.caller
    if isinstance(call.body, Whole):
        call.body = Whole(call.body.content, call.body.trailer)
