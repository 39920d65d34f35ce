"""Who may make MinIO's admin calls.

A call needs an Allow that names its `admin:` action, or else the IAM actions that do the same.
`"Action": "*"` and `NotAction` do not name it, so they give nothing beyond what they give in IAM.
A Deny of either kind of action refuses the call.
"""

from __future__ import annotations

from dataclasses import replace

from objstore_core.base.errors import AccessDenied
from objstore_core.tenants.iam.actors import Actor, context_of
from objstore_core.tenants.minio import actions
from objstore_core.tenants.policy.patterns import Context
from objstore_core.tenants.policy.statements import Policy, Statement


def for_reading(actor: Actor, name: str, *, is_own: bool = False) -> Actor:
    """The actor with which to call IAM's services for the action `admin:NAME`.

    With `is_own`, the call is about the caller itself, whose user then needs no Allow.
    """
    action, caller, context = f"admin:{name}", actor.caller, actor.context()
    assert action in actions.ADMIN
    if caller is None:
        return actor
    own = [] if caller.is_root else [caller.iam_policy]
    if any(one.decide(action, "*", context).is_explicit_deny for one in (*own, *caller.limits)):
        raise AccessDenied(f"{caller.arn} is not authorized to perform {action}.")
    if is_own or caller.has_root_user:
        own = []
    if all(_grants(policy, action, context) for policy in (*own, *caller.limits)):
        return replace(actor, is_administrator=True)
    return actor


def for_change(actor: Actor, name: str, *, is_own: bool = False) -> Actor:
    """`for_reading` for a change of identities, which could give the caller a wider credential."""
    caller = actor.caller
    is_derived = caller and caller.session and not (caller.is_role or caller.session.is_full_login)
    if caller is not None and (caller.key_policy or is_derived):
        raise AccessDenied(
            "A user's temporary credentials, and a service account with a policy of its own,"
            " cannot change users, groups, policies or keys."
        )
    return for_reading(actor, name, is_own=is_own)


def require(actor: Actor, name: str) -> None:
    """Raise unless the actor has the action `admin:NAME`, for which IAM has no equivalent."""
    if actor.caller is not None and not for_reading(actor, name).is_administrator:
        raise AccessDenied(f"{actor.caller.arn} is not authorized to perform admin:{name}.")


def always_grants(policy: Policy, action: str) -> bool:
    """Whether an Allow without conditions names the `admin:` action."""
    unconditional = [one for one in policy.statements_for(action) if not one.conditions]
    return _grants(Policy(unconditional), action, context_of({}))


def _grants(policy: Policy, action: str, context: Context) -> bool:
    return any(
        one.decision.allowed and _names(one, action) and one.applies("*", context, ())
        for one in policy.statements_for(action)
    )


def _names(statement: Statement, action: str) -> bool:
    written = (statement.decision.statement or {}).get("Action", [])
    patterns = [written] if isinstance(written, str) else written
    explicit = [one for one in patterns if one.lower().startswith("admin:")]
    return bool(actions.matching(explicit, frozenset({action})))
