"""What a caller may do to a bucket, and what follows when that has changed under a call.

Here: the bucket's existence, its expected owner, the right to the operation, deciding once more.
Not here: who signed (s3.auth.gate), policies (objects.access.authorization), the check at commit
(objects).
"""

from __future__ import annotations

from functools import partial
from typing import Protocol

from buckets.values import BucketView
from core.errors import (
    AccessDenied,
    InvalidAccessKeyId,
    SignatureDoesNotMatch,
    StoreError,
    UnknownOutcome,
)
from core.io.streams import SMALL, Whole
from objects.access import authorization
from objects.metadata.found import Found, Question
from objects.rate_limits.limiter import RateLimiter
from s3.wire import Call, Operation

_OF_INITIATOR = frozenset({"AbortMultipartUpload", "ListParts"})
# Their condition keys come from the body, or from the upload.
_CONDITIONAL = frozenset(
    [
        "PutObjectRetention",
        "PutObjectLegalHold",
        "UploadPart",
        "UploadPartCopy",
        "CompleteMultipartUpload",
        "ReplicateObject",
    ]
)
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
            authorization.check_standing(fresh.caller)
        judge(self._operation, self._call, fresh)


def judge(operation: Operation, call: Call, found: Found) -> None:
    """The bucket is there, belongs to whom the client expects, and the caller may do this to it."""
    request = authorization.access_request(found, call, operation.action, call.key)
    bucket = request.bucket
    if bucket is not None:
        if call.headers.get(_OWNER, bucket.account_id) != bucket.account_id:
            raise AccessDenied()
        if _is_left_to_handler(operation, call, found, bucket):
            return
    try:
        authorization.enforce(found, request)
    except AccessDenied as error:
        if bucket is not None and operation.name == "HeadBucket":
            # SDKs discover a bucket's region with an anonymous HEAD.
            error.headers = (("x-amz-bucket-region", bucket.region),)
        raise


async def judge_or_count(call: Call, found: Found, limiter: RateLimiter) -> None:
    """`judge`. A refused request counts against its caller's rate limits, but not the bucket's."""
    try:
        judge(call.operation, call, found)
    except StoreError:
        await limiter.admit(call.caller, None)
        raise


def usable_bucket(call: Call, found: Found) -> BucketView | None:
    """The bucket whose rate limit a judged request counts against.

    A stranger can pass `judge` without any right: by asking to create the bucket, or with a
    request that its handler decides about.
    """
    bucket, caller, operation = found.bucket, found.caller, call.operation
    if bucket is None or (caller is not None and caller.tenant_id == bucket.tenant_id):
        return bucket
    if operation.action == "s3:CreateBucket":
        return None
    if bucket.rate_limit is None or not _is_left_to_handler(operation, call, found, bucket):
        return bucket
    actions = (operation.action, "s3:PutObject", "s3:ListBucket")
    keys = (call.key, call.key, None)
    decisions = map(partial(authorization.explain, found, call), actions, keys)
    return bucket if any(decision.allowed for decision in decisions) else None


def _is_left_to_handler(operation: Operation, call: Call, found: Found, bucket: BucketView) -> bool:
    """Whether the decision depends on the body or on an upload, so that the handler makes it."""
    caller, configuration = found.caller, bucket.configuration
    if operation.name == "DeleteObjects":
        is_shared = configuration.policy is not None or configuration.acl.grants_beyond()
        return is_shared or (caller is not None and caller.tenant_id == bucket.tenant_id)
    if operation.name == "PutObjectTagging" or (operation.name in _CONDITIONAL and caller):
        limit = caller.session.policy if caller and caller.session else None
        policies = (configuration.policy, caller.policy if caller else None, limit)
        return any(policy is not None and policy.has_conditions for policy in policies)
    if operation.name in _OF_INITIATOR:
        return authorization.explain(found, call, "s3:PutObject", call.key).allowed
    return False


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
