"""Authorization, for services. APIs do not call it: they pass a `Requester` to a service.

`authorize` looks up the caller and the bucket, requires what `objects.access.operations` lists for
an operation, and returns the `Found` that a commit takes. Every requirement is checked again if the
credential or the bucket changes before that commit.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from time import monotonic

from buckets.configuration.acl import Acl
from objects.access import auditing, grantee_emails
from objects.access.evaluator import (
    IN_CONFLICT,
    NEEDS_MFA,
    allows_everything,
    always_allows,
    evaluate,
)
from objects.access.operations import OPERATIONS, Operation
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.request import AccessRequest
from objects.access.requester import Requester
from objects.metadata.found import Found, Question
from objects.store import Store
from objects.values.client import Client
from objects.values.draft import Conditions
from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    AccountProblem,
    BucketInConflict,
    ExpiredToken,
    InvalidAccessKeyId,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    StoreError,
)
from objstore_core.base.names import check_key
from objstore_core.tenants.policy import purposes
from objstore_core.tenants.principal import SYSTEM, Caller

Check = Callable[[Found], None]

_CREATE_BUCKET = OPERATIONS["CreateBucket"]
# Terraform falls back to PutBucketTagging when a refusal names one of these in AWS's words.
_NAMED_IN_REFUSALS = frozenset({"s3:ListTagsForResource", "s3:TagResource", "s3:UntagResource"})


async def authorize(
    store: Store,
    who: Requester,
    operation: str,
    bucket: str | None,
    key: str | None = None,
    parameters: Parameters = NO_PARAMETERS,
) -> Found:
    """`find`, `require_operation`, and the bucket's rate limit if the request is subject to it."""
    wants_version = OPERATIONS[operation].reads_version
    if parameters.acl is not None:
        parameters.grantee_emails = await grantee_emails.look_up(store, parameters.acl)
    found = await find(store, who, bucket, key, parameters.version_id, wants_version=wants_version)
    try:
        require_operation(found, who, operation, key, parameters)
    except StoreError as error:
        # A refusal that rests on a remembered look-up is decided again.
        if not found.is_remembered:
            context = auditing.context_of(who)
            await auditing.denial(store, context, found.bucket, error, key, operation)
        raise
    if who.counted is not None and operation != "CreateBucket":
        await count_against_bucket(store, who, found)
    if found.bucket is not None and found.bucket.plan.audits_reads and _is_read(found, operation):
        await auditing.read(store, who, found, operation, key or parameters.prefix)
    return found


def _is_read(found: Found, operation: str) -> bool:
    """Not so for the audit settings, which must stay reachable while the backlog is full."""
    if operation == "GetBucketLogging":
        return False
    is_by_command = found.caller is SYSTEM and OPERATIONS[operation].is_setting
    return operation.startswith(auditing.READS) and not is_by_command


async def find(
    store: Store,
    who: Requester,
    bucket: str | None,
    key: str | None = None,
    version_id: str | None = None,
    *,
    wants_version: bool = False,
) -> Found:
    """The API's own look-up if it answers this question, or else a new one. Checks no action."""
    found = who.found
    if found is not None and (asked := found.question).bucket == bucket:
        if not wants_version:
            return found
        if asked.key == key and (
            asked.version is None if version_id is None else asked.is_about(version_id)
        ):
            return found
    if key is not None:
        check_key(key)
    started, error = monotonic(), None
    try:
        found = await look_up(
            store,
            who.credential,
            bucket,
            key if wants_version else None,
            version_id,
            by_operator=who.is_operator,
        )
    except StoreError as failed:
        error = failed
        raise
    finally:
        if who.counted is not None and who.found is None:
            store.limiter.adaptive.observe(monotonic() - started, error)
    if who.confined_to is not None:
        require_confined(who, found)
    who.bucket = who.bucket or found.bucket
    return found


def require_confined(who: Requester, found: Found) -> None:
    """Refuse a bucket outside the tenant or bucket that the request is confined to."""
    bucket = found.bucket
    if bucket is not None and who.confined_to not in (None, bucket.id, bucket.tenant_id):
        raise AccessDenied()


async def look_up(
    store: Store,
    credential: str | None,
    bucket: str | None,
    key: str | None = None,
    version_id: str | None = None,
    *,
    by_operator: bool = False,
) -> Found:
    """Find the caller, the bucket and, given a key, its version. Checks no action yet.

    `credential` is the id of a credential that the API has authenticated
    (`objstore_core.tenants.principal`), `SYSTEM.key_id`, or None for an anonymous request.
    """
    is_system = credential == SYSTEM.key_id
    checked = None if is_system else credential
    found = await store.look(Question(checked, bucket, key, version_id, key is not None))

    def check_credential(fresh: Found) -> None:
        if is_system:
            fresh.caller = SYSTEM
        elif fresh.caller is not None:
            check_standing(fresh.caller, by_operator=by_operator)
        elif credential is not None:
            raise InvalidAccessKeyId("The credential is no longer valid.")

    check_now_and_at_commit(found, check_credential)
    return found


def check_standing(caller: Caller, *, by_operator: bool = False) -> None:
    """Refuse a credential that is suspended, disabled or expired.

    What an operator may do for a suspended tenant is left to the evaluator.
    """
    if caller.suspended and not by_operator:
        raise AccountProblem()
    expires_at = caller.expires_at
    if not caller.enabled or (expires_at and clock.timestamp() >= expires_at.timestamp()):
        if caller.session is not None and caller.enabled:
            raise ExpiredToken()
        raise InvalidAccessKeyId(AWSAccessKeyId=caller.key_id)


async def count_against_bucket(store: Store, who: Requester, found: Found) -> None:
    """Apply the rate limit of a bucket that the request may use, unless that has been done."""
    bucket, counted = found.bucket, who.counted
    if bucket and bucket.rate_limit and counted is not None and bucket.id not in counted:
        counted.add(bucket.id)
        await store.limiter.admit_to_bucket(who.credential, bucket)


def require_operation(
    found: Found,
    who: Requester,
    operation: str,
    key: str | None = None,
    parameters: Parameters = NO_PARAMETERS,
) -> None:
    """Raise unless all that the operation needs is allowed, now and at commit."""
    if parameters is not NO_PARAMETERS:
        parameters.bucket_at_start = found.bucket
    check_now_and_at_commit(
        found, partial(check_operation, who, OPERATIONS[operation], key, parameters)
    )


def check_operation(
    who: Requester, operation: Operation, key: str | None, parameters: Parameters, found: Found
) -> None:
    """Raise unless all that the operation needs is allowed now."""
    if allows_everything(found):
        return
    if key is not None and _is_always_allowed(operation, key, parameters, found):
        return
    request = request_for(found, who, operation, key, parameters)
    if operation is _CREATE_BUCKET:
        found = Found(found.question, found.caller, None, None, {})
    for need in operation.needs:
        if need.when is None or need.when(parameters, found):
            request.action = (parameters.version_id and need.versioned) or need.action
            request.is_creating = need.is_creating
            enforce(found, request)


def _is_always_allowed(
    operation: Operation, key: str, parameters: Parameters, found: Found
) -> bool:
    if found.bucket is None:
        return False
    for need in operation.needs:
        if need.when is None or need.when(parameters, found):
            action = (parameters.version_id and need.versioned) or need.action
            if not always_allows(found, action, key):
                return False
    return True


def catalog_request(found: Found, who: Requester, operation: str, key: str) -> AccessRequest:
    """The S3 request that the Iceberg catalog would make for the caller."""
    is_listing = operation == "ListObjects"
    parameters = Parameters(prefix=key, delimiter="/", conditions=Conditions(if_none_match="*"))
    return request_for(found, who, OPERATIONS[operation], None if is_listing else key, parameters)


def request_for(
    found: Found, who: Requester, operation: Operation, key: str | None, parameters: Parameters
) -> AccessRequest:
    """The request for the first action that an operation needs."""
    name, bucket, first = found.question.bucket, found.bucket, operation.needs[0]
    if operation is _CREATE_BUCKET:
        bucket = None  # the name may be taken, which is for the service to report
    elif name is not None and bucket is None:
        raise NoSuchBucket(bucket_name=name)
    return AccessRequest(
        found.caller,
        (parameters.version_id and first.versioned) or first.action,
        who.client,
        name,
        bucket,
        key,
        found.version if operation.reads_version else None,
        operation,
        parameters,
        who.is_operator,
        mfa_device=who.mfa_device,
    )


def allows(
    found: Found, who: Requester, operation: str, key: str | None, parameters: Parameters
) -> bool:
    """Whether an operation of one action is allowed, to decide what a response may show."""
    return evaluate(request_for(found, who, OPERATIONS[operation], key, parameters)).allowed


def may_learn_absence(
    found: Found, client: Client, key: str | None, *, is_authorized: bool = False
) -> bool:
    """Only a caller who could list a key is told that it does not exist.

    A MinIO policy also tells a caller who `is_authorized` to use the key.
    """
    purpose = purposes.MISSING_KEY if is_authorized else None
    listing = Parameters(prefix=key, limit=1, purpose=purpose)
    return allows(found, Requester(None, client), "ListObjects", None, listing)


def enforce(found: Found, request: AccessRequest) -> None:
    """Raise unless the request is allowed now."""
    decision = evaluate(request)
    if decision.allowed:
        return
    if decision is IN_CONFLICT:
        raise BucketInConflict()
    question, version = found.question, found.version
    is_absent = question.key is not None and (version is None or version.is_marker)
    # For an outsider it is the object's ACL that decides, and a missing object has none.
    caller, bucket = request.caller, request.bucket
    is_outsider = caller is None or bucket is None or caller.tenant_id != bucket.tenant_id
    if (
        is_absent
        and is_outsider
        and not decision.is_explicit_deny
        and may_learn_absence(found, request.client, question.key)
    ):
        raise (NoSuchKey if question.version is None else NoSuchVersion)(key=question.key)
    error: StoreError
    if caller is not None and caller.suspended:
        error = AccountProblem()
    elif decision is NEEDS_MFA:
        error = AccessDenied(decision.reason)
    elif request.action in _NAMED_IN_REFUSALS:
        error = AccessDenied(f"The caller is not authorized to perform: {request.action}")
    else:
        error = AccessDenied()
    error.add_note(decision.reason)  # for logs: a response must not reveal a policy
    error.denial = decision.describe(
        request.action,
        request.resource,
        caller=caller and caller.describe(),
        bucket=bucket and {"name": bucket.name, "tenant_id": str(bucket.tenant_id)},
    )
    if request.action.startswith("s3:ListBucket") and not request.is_preliminary:
        error.denial["prefix"] = (request.parameters.prefix or "")[:1024]
    raise error


def require_acl_accepted(found: Found, acl: str | None) -> None:
    """Refuse an object's ACL that the ownership controls or the public access block forbid."""

    def check(fresh: Found) -> None:
        assert fresh.bucket is not None
        fresh.bucket.configuration.check(Acl.loads(acl))

    if acl is not None:
        check_now_and_at_commit(found, check)


def check_now_and_at_commit(found: Found, check: Check) -> None:
    """Run a check, and again with fresh findings if they change before the commit."""
    check(found)
    earlier = found.check
    if earlier is None:
        found.check = check
    elif type(earlier) is _Checks:
        earlier.append(check)
    else:
        found.check = _Checks((earlier, check))


class _Checks(list[Check]):
    def __call__(self, fresh: Found) -> None:
        for check in self:
            check(fresh)
