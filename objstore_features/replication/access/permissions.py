"""Asking the evaluator about the objects that replication and imports read and write."""

from __future__ import annotations

import json
from collections.abc import Iterable
from copy import copy
from dataclasses import replace

import msgspec

from buckets.values import BucketView
from objects.access.authorization import check_now_and_at_commit
from objects.access.evaluator import IN_CONFLICT, evaluate
from objects.access.operations import OPERATIONS
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.request import AccessRequest, Overrides
from objects.metadata.found import Found, VersionView
from objects.values.client import Client, ClientInfo
from objstore_core.base.errors import AccessDenied, BucketInConflict, NoSuchBucket
from objstore_core.tenants.access import ALLOW_ALL
from objstore_core.tenants.policy.parser import compile_policy
from objstore_core.tenants.policy.statements import Decision, Policy, Statement
from objstore_core.tenants.principal import Caller

# A job's reads and writes never leave the store, so they count as secure, signed requests.
INTERNAL = ClientInfo(secure=True, auth_type="REST-HEADER", signature_version="AWS4-HMAC-SHA256")

_ALLOW_ALL = compile_policy(ALLOW_ALL).statements
# The condition keys that differ from one object to the next start like this.
_OBJECT_KEYS = (
    "aws:requesttag/",
    "aws:tagkeys",
    "s3:existingobjecttag/",
    "s3:object-lock-",
    "s3:objectcreationoperation",
    "s3:requestobjecttag",
    "s3:versionid",
    "s3:x-amz-",
)


class Permission(msgspec.Struct, frozen=True):
    """An action with its effective condition keys. Without `needs_allow`, only a Deny refuses."""

    action: str
    needs_allow: bool = True
    overrides: Overrides | None = None
    # The row of `objects.access.operations` whose condition keys `parameters` has.
    operation: str = "ReplicateObject"
    parameters: Parameters | None = None
    version: VersionView | None = None


def unless_denied(*actions: str) -> list[Permission]:
    return [Permission(action, needs_allow=False) for action in actions]


def require(
    found: Found, client: Client, key: str | None, permissions: Iterable[Permission]
) -> None:
    """Raise `AccessDenied` unless the caller has them all, now and at commit.

    The error's note names the deciding statement. It is for reports and logs, not for responses.
    """
    wanted = list(permissions)

    def check(fresh: Found) -> None:
        if fresh.bucket is None:
            raise NoSuchBucket(bucket_name=fresh.question.bucket)
        require_of(fresh.caller, client, fresh.bucket, key, wanted)

    check_now_and_at_commit(found, check)


def require_of(
    caller: Caller | None,
    client: Client,
    bucket: BucketView,
    key: str | None,
    permissions: Iterable[Permission],
) -> None:
    """The check of `require`, made once."""
    for permission in permissions:
        request = _request(caller, client, bucket, key, permission)
        if (decision := _refusal(request, permission)) is not None:
            raise _error(request, decision)


def require_for_prefix(
    caller: Caller | None,
    client: Client,
    bucket: BucketView,
    prefix: str,
    permissions: Iterable[Permission],
) -> None:
    """Raise `AccessDenied` if the prefix as a whole is refused, whatever its objects are like."""
    for permission in permissions:
        request = _request(caller, client, bucket, f"{prefix}*", permission)
        decision = _refusal(request, permission)
        if decision is not None and not _may_differ_by_object(request, decision):
            raise _error(request, decision)


def _request(
    caller: Caller | None,
    client: Client,
    bucket: BucketView,
    key: str | None,
    permission: Permission,
) -> AccessRequest:
    if caller is not None and not permission.needs_allow:
        caller = _with_denials_only(caller)
    return AccessRequest(
        caller,
        permission.action,
        client,
        bucket.name,
        bucket,
        key,
        version=permission.version,
        operation=None if permission.parameters is None else OPERATIONS[permission.operation],
        parameters=permission.parameters or NO_PARAMETERS,
        overrides=permission.overrides,
    )


def _with_denials_only(caller: Caller) -> Caller:
    """An action that a scope or session policy leaves out is not denied, but would hide a Deny."""
    session = caller.session
    if caller.scope is None and (session is None or session.policy is None):
        return caller
    caller = copy(caller)
    caller.scope = None
    if session is not None and session.policy is not None:
        caller.session = replace(session, policy=Policy([*session.policy.statements, *_ALLOW_ALL]))
    return caller


def _refusal(request: AccessRequest, permission: Permission) -> Decision | None:
    decision = evaluate(request)
    if decision is IN_CONFLICT:
        raise BucketInConflict()  # unlike a denial, it is retried
    is_refused = not decision.allowed if permission.needs_allow else decision.is_explicit_deny
    return decision if is_refused else None


def _may_differ_by_object(request: AccessRequest, decision: Decision) -> bool:
    if decision.statement is not None:
        return _has_object_keys(decision)
    caller = request.caller
    policies = [request.bucket.configuration.policy if request.bucket else None]
    if caller is not None:
        policies += [caller.policy, caller.session.policy if caller.session else None]
    statements: list[Statement] = [
        one for policy in policies if policy for one in policy.statements_for(request.action)
    ]
    return decision.source in ("default", "session_policy") and any(
        _has_object_keys(one.decision) for one in statements
    )


def _has_object_keys(decision: Decision) -> bool:
    # As text, because an old user policy may have a Condition of any shape.
    conditions = json.dumps((decision.statement or {}).get("Condition")).lower()
    return any(f'"{key}' in conditions for key in _OBJECT_KEYS)


def _error(request: AccessRequest, decision: Decision) -> AccessDenied:
    caller, bucket, reason = request.caller, request.bucket, decision.reason
    is_member = caller is not None and bucket is not None and caller.tenant_id == bucket.tenant_id
    if decision.statement is not None and not is_member:
        # Both tenants may read the report, and neither may learn about the other's policies.
        reason = f"A statement of the {decision.source.replace('_', ' ')} denies it."
    who = caller.arn if caller else "The anonymous user"
    error = AccessDenied(f"{who} may not perform {request.action} on {request.resource}.")
    error.add_note(reason)
    return error
