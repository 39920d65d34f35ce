"""The console role that a MinIO user's policies amount to."""

from __future__ import annotations

from objstore_core.tenants.callers import caller_for
from objstore_core.tenants.minio import actions, rights
from objstore_core.tenants.models import AccountUser, Role


def role_of(user: AccountUser) -> str | None:
    """None if a Deny concerns service accounts, since every role manages its own keys."""
    caller = caller_for(user)
    policies = (caller.iam_policy, *caller.limits)
    denied = {
        action
        for action in actions.ADMIN
        for policy in policies
        if not all(one.decision.allowed for one in policy.statements_for(action))
    }
    if any("ServiceAccount" in action for action in denied):
        return None
    is_admin = not denied and all(
        rights.always_grants(policy, action) for policy in policies for action in actions.ADMIN
    )
    return Role.TENANT_ADMIN if is_admin else Role.TENANT_USER
