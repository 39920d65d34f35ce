"""Letting background work act for a caller, or for a role that the caller passes to it."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidRequest
from objstore_core.django_helpers import statements
from objstore_core.tenants.callers import caller_for
from objstore_core.tenants.delegation import Delegation
from objstore_core.tenants.iam import entities, policies
from objstore_core.tenants.iam.actors import Actor, context_of
from objstore_core.tenants.iam.compiled import session_policy, with_iam
from objstore_core.tenants.iam.models import IamRole, IamSession, iam_arn
from objstore_core.tenants.iam.operations import Keys
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccountUser, Tenant
from objstore_core.tenants.policy.parser import VERSIONS, compile_policy, parse_trust_policy
from objstore_core.tenants.policy.statements import EVERYONE, Policy
from objstore_core.tenants.policy.tags import tag_keys
from objstore_core.tenants.principal import Caller, Session

# The principal that a role must trust, as at AWS.
SERVICE = "s3.amazonaws.com"


def of_caller(caller: Caller | None) -> Delegation:
    """The caller's user or role, with the token's scope and the session's policies."""
    if caller is None:
        return Delegation()
    if caller.key_policy is not None:
        # The work would run as the user, without the key's restrictions.
        raise AccessDenied("A service account with a policy cannot start background work.")
    if caller.session is None or not caller.is_role:
        if caller.session is not None and caller.session.policy is not None:
            # The work would run as the user, without the session's restrictions.
            raise AccessDenied("A session with a policy and no role cannot start background work.")
        scope = None
        if caller.scope is not None:
            scope = [dict(one.decision.statement or {}) for one in caller.scope.statements]
        return Delegation(user_id=str(caller.user_id), scope=scope)
    row = IamSession.objects.filter(pk=caller.session.access_key).first()
    if row is None:
        raise AccessDenied("The caller's session has been revoked.")
    return Delegation(
        role_id=str(caller.user_id),
        issued_at=caller.session.issued_at.isoformat(),
        session_name=caller.session.name,
        session_policy=row.policy,
        session_policy_arns=row.policy_arns,
        session_policy_ids=_policy_ids(row.user.tenant, row.policy_arns),
        claims={name: list(values) for name, values in caller.session.claims.items()},
    )


def of_root(tenant_id: UUID) -> Delegation:
    """The tenant itself."""
    return Delegation(user_id=str(AccountUser.objects.get(tenant_id=tenant_id, is_root=True).id))


def find_role(tenant_id: UUID, arn: str) -> IamRole | None:
    """The tenant's role that the ARN names, by account id or tenant name and under any path."""
    tenant = Tenant.objects.get(pk=tenant_id)
    starts = tuple(iam_arn(account, "role/") for account in (tenant.account_id, tenant.name))
    if not arn.startswith(starts):
        return None
    return entities.lookup(tenant, IamRole, arn.rpartition("/")[2])


def pass_role(
    caller: Caller | None, role: IamRole, resource: str, request_keys: Keys, session_name: str
) -> Delegation:
    """The role, for work on `resource`. The caller's scope and session policy still restrict it.

    The caller needs `iam:PassRole`, and the role must trust the service.
    """
    if caller is None or caller.tenant_id != role.tenant_id:
        raise AccessDenied("Only a user of the role's tenant can pass the role.")
    keys = {
        "aws:resourceaccount": [caller.account_id],
        "iam:passedtoservice": [SERVICE],
        "iam:associatedresourcearn": [resource],
        **tag_keys("aws:resourcetag", role.tags),
        **tag_keys("iam:resourcetag", role.tags),
    }
    if caller.session is not None and not caller.is_role:
        raise AccessDenied("Credentials from GetSessionToken cannot pass a role.")
    if not Actor.of_caller(caller, request_keys).decide("iam:PassRole", role.arn, keys).allowed:
        raise AccessDenied(f"{caller.arn} is not authorized to perform iam:PassRole.")
    if _is_limited_by_identity(caller):
        raise AccessDenied(
            "A session whose policy has conditions on its caller cannot pass a role."
        )
    if not _trusts_service(role, resource):
        raise InvalidRequest(f"The trust policy of the role {role.name} must allow {SERVICE}.")
    return replace(
        of_caller(caller),
        user_id=None,
        role_id=str(role.id),
        issued_at=clock.now().isoformat(),
        session_name=session_name,
        claims={},
        passed_for=resource,
    )


def load(delegation: Delegation) -> Caller | None:
    """The principal with its present policies, for the evaluator; None if it is anonymous.

    `AccessDenied` if it has been deleted, or is a passed role that no longer trusts the service.
    Also if a managed policy that restricted its session is gone.
    """
    if delegation.role_id is not None:
        caller = _role_caller(delegation)
    elif delegation.user_id is not None:
        user = AccountUser.objects.select_related("tenant").filter(pk=delegation.user_id).first()
        if user is None:
            raise AccessDenied("The user has been deleted.")
        caller = caller_for(user)
    else:
        return None
    if delegation.scope is not None:
        document = {"Version": VERSIONS[0], "Statement": list(delegation.scope)}
        caller.scope = compile_policy(document, "token_scope")
    return caller


def arn_of(delegation: Delegation) -> str:
    """The principal's ARN, or `anonymous` or `deleted`."""
    holder: IamRole | AccountUser | None
    if delegation.role_id is not None:
        holder = IamRole.objects.filter(pk=delegation.role_id).first()
    elif delegation.user_id is not None:
        holder = AccountUser.objects.filter(pk=delegation.user_id).first()
    else:
        return "anonymous"
    return holder.arn if holder else "deleted"


def _is_limited_by_identity(caller: Caller) -> bool:
    """Whether a session policy names the caller's tags or claims, which a passed role lacks."""
    if caller.session is None or caller.session.policy is None:
        return False
    written = [one.decision.statement for one in caller.session.policy.statements]
    text = json.dumps(written, default=dict, ensure_ascii=False).lower()
    return any(key in text for key in ("aws:principal", "aws:userid", *caller.session.claims))


def _trusts_service(role: IamRole, resource: str) -> bool:
    keys = {"aws:sourceaccount": [role.tenant.account_id], "aws:sourcearn": [resource]}
    names = (f"Service:{SERVICE}", EVERYONE)
    trust = parse_trust_policy(role.trust_policy, is_stored=True)
    return trust.decide("sts:AssumeRole", "*", context_of(keys), names).allowed


def _role_caller(delegation: Delegation) -> Caller:
    role = IamRole.objects.select_related("tenant").filter(pk=str(delegation.role_id)).first()
    if role is None:
        raise AccessDenied("The role has been deleted.")
    if delegation.passed_for is not None and not _trusts_service(role, delegation.passed_for):
        raise AccessDenied(f"The role {role.name} no longer trusts {SERVICE}.")
    tenant, limits = role.tenant, delegation.session_policy_arns
    # Without one of them it would lose its Deny statements, or gain those of a namesake.
    if _policy_ids(tenant, limits) != list(delegation.session_policy_ids):
        raise AccessDenied("A managed policy of the session has been deleted.")
    session = Session(
        access_key="",
        token_digest="",
        name=delegation.session_name,
        issued_at=datetime.fromisoformat(str(delegation.issued_at)),
        policy=session_policy(delegation.session_policy, _managed(tenant, limits)),
        claims=delegation.claims,
    )
    fields = {
        "key_id": "role:",
        "secret": "",
        "enabled": True,
        "expires_at": None,
        "user_id": role.id,
        "user_name": role.name,
        "is_root": False,
        "policy": Policy([]),
        "tenant_id": tenant.id,
        "account_id": tenant.account_id,
        "canonical_id": tenant.canonical_id,
        "display_name": tenant.display_name,
        "suspended": tenant.suspended,
        "tenant_name": tenant.name,
        "session": session,
    }
    holder = (f"role {role.name}", role.inline_policies, _managed(tenant, role.attached_policies))
    details: Mapping[str, Any] = {"path": role.path, "tags": role.tags, "holders": [holder]}
    return Caller(**with_iam(fields, json.dumps(details), keyring()))


def _policy_ids(tenant: Tenant, arns: Sequence[str]) -> list[str]:
    """Of those that exist and are not built in."""
    found = (policies.lookup(tenant, arn) for arn in arns)
    return [str(policy.id) for policy in found if policy and not policy.is_built_in]


def _managed(tenant: Tenant, arns: Sequence[str]) -> list[list[Any]]:
    if not arns:
        return []
    query = "SELECT managed_documents(%s, %s::jsonb)::text"
    return list(json.loads(statements.one(query, tenant.id, json.dumps(list(arns)))))
