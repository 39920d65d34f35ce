"""What the mappings and the allowed claims give a person."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from uuid import UUID

from django.db.models import Q

from objstore_core.django_helpers import statements
from objstore_core.tenants.iam import policies
from objstore_core.tenants.iam.external import ExternalAccount, IdentityMapping
from objstore_core.tenants.iam.models import ManagedPolicy, iam_arn
from objstore_core.tenants.models import Role, Tenant
from objstore_features.identity import options

NO_ROLE = "none"
# In ascending order.
ROLES = (NO_ROLE, Role.TENANT_USER.value, Role.TENANT_ADMIN.value, Role.OPERATOR.value)
_MAX_NAMED = 10


@dataclass(frozen=True)
class Grant:
    """Without a tenant, the person has no access."""

    tenant_id: UUID | None = None
    group_ids: Sequence[UUID] = ()
    policy_arns: Sequence[str] = ()
    role: str = NO_ROLE


def resolve(account: ExternalAccount, present_tenant: UUID | None) -> Grant:
    """The tenant is that of the user's own mapping, the present one, or the oldest mapping's."""
    source, claimed = account.source, _claimed_arns(account)
    applies = Q(kind="user", subject=account.subject) | Q(kind="group", subject__in=account.groups)
    applies |= Q(kind="user", entries__has_key=account.external_id)
    if account.group_ids:
        applies |= Q(kind="group", entries__has_any_keys=account.group_ids)
    statements.rows("SELECT verify_identity_source(%s)", source.id)
    mappings = list(source.mappings.filter(applies).select_related("group").order_by("id"))
    possible = [one.group.tenant_id for one in mappings]
    if claimed and source.tenant_id:
        possible.append(source.tenant_id)
    if not possible:
        return Grant()
    own = [one.group.tenant_id for one in mappings if one.kind == "user"]
    tenant_id = next(one for one in (*own, present_tenant, *possible) if one in possible)
    mappings = [one for one in mappings if one.group.tenant_id == tenant_id]
    claimed = claimed if source.tenant_id == tenant_id else []
    roles = [Role.TENANT_USER.value if claimed else NO_ROLE, *(one.role for one in mappings)]
    return Grant(
        tenant_id, [one.group_id for one in mappings], claimed, max(roles, key=ROLES.index)
    )


def find_policy(tenant: Tenant, name: str) -> ManagedPolicy | None:
    """The tenant's policy with exactly this name, or else the built-in one."""
    own = ManagedPolicy.objects.filter(tenant=tenant, name=name).first()
    return own or policies.lookup(tenant, iam_arn("aws", f"policy/{name}"))


def explain(user_id: UUID) -> str:
    """Sentences that name a user's groups, to follow the reason of a denial. Empty if local."""
    account = ExternalAccount.objects.filter(user_id=user_id).first()
    if account is None:
        return ""
    mappings = IdentityMapping.objects.filter(group__memberships__user=account.user, kind="group")
    mapped = sorted({name for one in mappings for name in (one.subject, *one.entries.values())})
    mapped = [one for one in mapped if one in account.groups]
    others = [one for one in account.groups if one not in mapped]
    return (
        f" The user comes from {account.source}, and is {account.get_state_display().lower()}."
        f" Groups whose mappings apply: {listed(mapped)}. Other groups: {listed(others)}."
    )


def listed(groups: Sequence[str]) -> str:
    """The first groups, for a message."""
    more = f" and {len(groups) - _MAX_NAMED} more" if len(groups) > _MAX_NAMED else ""
    return ("; ".join(groups[:_MAX_NAMED]) or "none") + more


def _claimed_arns(account: ExternalAccount) -> list[str]:
    source = account.source
    if source.kind != "oidc" or source.tenant is None:
        return []
    settings = options.load(source.kind, source.options)
    claimed = set(account.claimed_policies)
    if settings.policy_claim == settings.groups_claim and not account.claims:
        # Release 0.4.0 recorded each word of a group's name as a policy.
        is_text = len(account.groups) == 1
        claimed &= set(map(str.strip, account.groups[0].split(",")) if is_text else account.groups)
    allowed = [
        name
        for name in claimed
        if any(fnmatchcase(name, pattern) for pattern in settings.allowed_policies)
    ]
    found = [find_policy(source.tenant, name) for name in (*allowed, *settings.policies_for_all)]
    return sorted({policy.arn for policy in found if policy})
