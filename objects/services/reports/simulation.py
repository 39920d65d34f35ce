"""Explains what the evaluator would decide for a principal, without performing the action."""

from __future__ import annotations

from collections.abc import Mapping

from core.errors import AccessDenied, InvalidArgument
from objects import blocking
from objects.access import authorization
from objects.access.evaluator import evaluate
from objects.access.operations import EXISTING, OPERATIONS, Need, Operation
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.values.client import Client
from tenants.administration import denials
from tenants.callers import caller_for
from tenants.models import AccountUser, Role
from tenants.policy.statements import Decision
from tenants.policy.vocabulary import ACTIONS, normalize_key
from tenants.principal import SYSTEM
from tenants.roles import Identity

_ACTIONS = {action.lower().removeprefix("s3:"): action for action in ACTIONS}


def explain(
    by: Identity,
    client: Client,
    user: AccountUser | None,
    *,
    action: str,
    bucket: str | None = None,
    key: str | None = None,
    version_id: str | None = None,
    conditions: Mapping[str, str | None],
) -> Decision:
    """The decision for `user`, or for an anonymous request. `conditions` sets condition keys.

    It reveals policies, ACLs and tags, so it needs an admin of the bucket's tenant.
    """
    by.require(Role.TENANT_ADMIN, change=False)
    if user is not None:
        denials.require(by, user, "SimulatePrincipalPolicy")
    known = _ACTIONS.get(action.lower().removeprefix("s3:"))
    if known is None:
        raise InvalidArgument(f"Unknown action {action!r}.", field="action")
    if (bucket is None) != (known == "s3:ListAllMyBuckets"):
        raise InvalidArgument(
            "Every action but s3:ListAllMyBuckets takes a bucket.", field="bucket"
        )
    try:
        overrides = {normalize_key(name): value for name, value in conditions.items()}
    except ValueError as error:
        raise InvalidArgument(f"Invalid conditions: {error}.", field="conditions") from None
    found = blocking.call(authorization.look_up, SYSTEM.key_id, bucket, key, version_id)
    if found.bucket and not by.tenants().filter(pk=found.bucket.tenant_id).exists():
        raise AccessDenied("The bucket belongs to another tenant.")
    caller = None if user is None else caller_for(user)
    simulated = Found(found.question, caller, found.bucket, found.version, {})
    parameters = Parameters(version_id=version_id)
    who = Requester(None, client)
    request = authorization.request_for(simulated, who, operation_of(known), key, parameters)
    request.action, request.overrides = known, overrides
    return evaluate(request)


def operation_of(action: str) -> Operation:
    """The usual operation for an action, which decides the condition keys that have a value."""
    for operation in OPERATIONS.values():
        if action in (operation.needs[0].action, operation.needs[0].versioned):
            return operation
    return Operation((Need(action),), EXISTING, reads_version=True)
