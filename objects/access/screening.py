"""Refusing a request before it is parsed, if no parameters could make it allowed.

This spares reading a stranger's body. It grants nothing: the service decides afterwards.
"""

from __future__ import annotations

from objects.access import authorization
from objects.access.evaluator import evaluate
from objects.access.operations import OPERATIONS
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objstore_core.base.errors import AccessDenied, BucketInConflict
from objstore_core.tenants.policy import purposes


def screen(
    found: Found,
    who: Requester,
    operation: str,
    key: str | None,
    version_id: str | None = None,
    *,
    may_be_initiator: bool = True,
) -> None:
    """Raise if the operation's first action is refused whatever its condition keys say."""
    wanted = OPERATIONS[operation]
    parameters = NO_PARAMETERS if version_id is None else Parameters(version_id=version_id)
    if operation == "ListBuckets":
        parameters = Parameters(purpose=purposes.USABLE_BUCKETS)
    request = authorization.request_for(found, who, wanted, key, parameters)
    request.is_preliminary = True
    if operation in ("DeleteObjects", "ReplicateObjects"):
        _require_any_access(found)  # its keys are in the body
        return
    if wanted.is_for_initiator and may_be_initiator:
        decision = evaluate(request)
        if not decision.allowed and not decision.is_explicit_deny:
            request.action = "s3:PutObject"
    authorization.enforce(found, request)


def is_member(found: Found) -> bool:
    """Whether the caller belongs to the bucket's tenant."""
    caller, bucket = found.caller, found.bucket
    return caller is not None and bucket is not None and caller.tenant_id == bucket.tenant_id


def _require_any_access(found: Found) -> None:
    assert found.bucket is not None
    if found.bucket.plan.has_conflict:
        raise BucketInConflict()
    configuration = found.bucket.configuration
    is_shared = configuration.policy is not None or configuration.acl.grants_beyond()
    is_shared = is_shared or configuration.container_acl is not None
    if found.bucket.suspended or not (is_shared or is_member(found)):
        raise AccessDenied()
